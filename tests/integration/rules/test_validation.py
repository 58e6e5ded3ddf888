"""The linter refuses what a strict dry run refuses, and nothing else. ``K8SHA_TEST_OBJECTS`` names a file with other
valid objects, and ``K8SHA_TEST_EDITS`` the number of edits."""

from __future__ import annotations

import json
import os
from pathlib import Path
from random import Random

import yaml

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from tests.integration.rules.helpers import edits
from tests.integration.rules.helpers.control_plane import (
    CONTAINER,
    ControlPlane,
    each,
    manifest,
    pod_of,
    workload,
)

OBJECTS = Path(
    os.environ.get("K8SHA_TEST_OBJECTS") or Path(__file__).with_name("valid_objects.yaml")
)
EDITS = int(os.environ.get("K8SHA_TEST_EDITS", "2000"))
FLOOR = 0.97
PLURALS = {"Ingress": "ingresses", "NetworkPolicy": "networkpolicies"}
ACCEPTED, UNDECIDED = "", "undecided"


def dry_run(plane: ControlPlane, namespace: str, obj: Object) -> str:
    """Returns why the API server refuses the object. Admission that misses a PriorityClass, for example, says nothing
    about the object itself."""
    version, plural = obj["apiVersion"], PLURALS.get(obj["kind"], f"{obj['kind'].lower()}s")
    path = f"/{'apis' if '/' in version else 'api'}/{version}/namespaces/{namespace}/{plural}"
    try:
        plane.cluster.client.request(
            "POST", path, query={"dryRun": "All", "fieldValidation": "Strict"}, body=obj
        )
    except ApiError as error:
        return str(error) if error.status in {400, 422} else UNDECIDED
    return ACCEPTED


def first_pod(obj: Object) -> Object | None:
    """Returns the pod that the controller of an accepted workload would create."""
    spec = obj.get("spec") or {}
    template = spec.get("jobTemplate", {}).get("spec", spec).get("template")
    if template is None:
        return None
    pod = dict(template.get("spec") or {})
    pod["serviceAccountName"] = pod.get("serviceAccountName") or "default"  # as admission does
    if obj["kind"] == "StatefulSet":
        claims = [
            claim.get("metadata", {}).get("name", "")
            for claim in spec.get("volumeClaimTemplates") or []
        ]
        volumes = [
            {"name": name, "persistentVolumeClaim": {"claimName": "data"}}
            for name in dict.fromkeys(claims)
        ]
        pod["volumes"] = volumes + [
            volume for volume in pod.get("volumes") or [] if volume.get("name") not in claims
        ]
        pod |= {
            "hostname": f"{obj['metadata']['name']}-0",
            "subdomain": spec.get("serviceName", ""),
        }
    metadata = {
        key: value
        for key, value in template.get("metadata", {}).items()
        if key in {"labels", "annotations"}
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {**metadata, "name": "pod"}, "spec": pod}


def server_refusal(plane: ControlPlane, namespace: str, obj: Object) -> str:
    if not any((obj.get("metadata") or {}).get(key) for key in ("name", "generateName")):
        return "kubectl apply needs a name, although the API server generates one for a LimitRange"
    if refusal := dry_run(plane, namespace, obj):
        return refusal
    claims = (obj.get("spec") or {}).get("volumeClaimTemplates") or []
    created = [
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", **c, "metadata": {"name": "data"}}
        for c in claims
    ]
    return next(
        filter(None, (dry_run(plane, namespace, o) for o in (first_pod(obj), *created) if o)),
        ACCEPTED,
    )


def linter_refusal(obj: Object) -> str:
    findings = lint(files.Texts([files.Text("object.json", json.dumps(obj))])).findings
    refusals = [f for f in findings if f.rule.id in {"LNT-002", "LNT-003", "LNT-004", "LNT-080"}]
    return next(
        (str(f) for f in refusals if not f.code.startswith("defaults-exceed-ratio")), ACCEPTED
    )


def test_the_linter_refuses_what_the_api_server_refuses(
    plane: ControlPlane, random: Random
) -> None:
    namespace, objects = plane.namespace(), list(yaml.safe_load_all(OBJECTS.read_text()))
    assert [server_refusal(plane, namespace, obj) or linter_refusal(obj) for obj in objects] == [
        ""
    ] * len(objects)
    possible = list(edits.all_edits(objects, random))
    chosen = random.sample(possible, min(EDITS, len(possible)))
    answers = each(lambda edit: server_refusal(plane, namespace, edits.applied(edit)), chosen)
    cases = [
        (edits.describe(edit), answer, linter_refusal(edits.applied(edit)))
        for edit, answer in zip(chosen, answers, strict=True)
        if answer != UNDECIDED
    ]
    false_alarms = [f"{edit}: {ours}" for edit, answer, ours in cases if ours and not answer]
    missed = [f"{edit}: {answer}" for edit, answer, ours in cases if answer and not ours]
    refused = sum(bool(answer) for _, answer, _ in cases)
    plane.compared[f"edits that the linter refuses, of {refused} that a dry run refuses"] = (
        refused - len(missed)
    )
    accepted = len(cases) - refused
    plane.compared[f"edits that the linter accepts, of {accepted} that a dry run accepts"] = (
        accepted - len(false_alarms)
    )
    assert len(cases) > 0.95 * len(chosen)
    assert not false_alarms, "\n".join(false_alarms)
    assert len(missed) <= (1 - FLOOR) * refused, "\n".join(missed)


RESTRICTIONS = [
    ("", {"limits.memory": "512Mi"}, {}),
    ("", {"requests.cpu": "1", "memory": "300Mi"}, {}),
    ("", {"limits.memory": "512Mi"}, {"default": {"memory": "256Mi"}}),
    ("", {"requests.memory": "512Mi"}, {"max": {"memory": "1Gi"}}),
    ("", {}, {"min": {"memory": "200Mi"}, "max": {"memory": "600Mi"}}),
    ("", {}, {"maxLimitRequestRatio": {"memory": "2"}}),
    ("", {}, {"type": "Pod", "max": {"memory": "600Mi"}}),
    ("baseline", {}, {}),
    ("restricted", {}, {}),
]
"""A Pod Security level, the limits of a quota, and an item of a LimitRange."""
CONFINED = {
    "runAsNonRoot": True,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


def random_container(name: str, random: Random) -> Object:
    sizes = [f"{size}Mi" for size in sorted(random.choices([128, 256, 512, 1024], k=2))]
    parts = zip(("requests", "limits"), sizes, strict=True)
    resources = {
        part: {"memory": size, "cpu": "400m"} for part, size in parts if random.random() < 0.7
    }
    context = random.choice([CONFINED, CONFINED, {}, {"privileged": True}])
    return CONTAINER | {"name": name, "resources": resources, "securityContext": context}


def test_the_linter_rejects_the_pods_that_their_namespace_rejects(
    plane: ControlPlane, random: Random
) -> None:
    """The test writes the status of the quotas, so that it does not depend on their controller."""
    pods, ours = [], []
    for level, hard, item in RESTRICTIONS:
        labels = {"pod-security.kubernetes.io/enforce": level} if level else {}
        name = plane.namespace(labels)
        quotas = [manifest("ResourceQuota", "quota", name, hard=hard)] if hard else []
        limits = (
            [manifest("LimitRange", "limits", name, limits=[{"type": "Container"} | item])]
            if item
            else []
        )
        plane.create([*quotas, *limits])
        for quota in quotas:
            plane.patch(
                quota,
                {"status": {"hard": hard, "used": dict.fromkeys(hard, "0")}},
                subresource="status",
            )
        for number in range(30):
            first = [random_container("first", random)] * random.randrange(2)
            spec = {"containers": [random_container("main", random)], "initContainers": first}
            owner = workload("Deployment", f"web-{number}", name, spec)
            objects = [manifest("Namespace", name, labels=labels), *quotas, *limits, owner]
            findings = lint(
                files.Texts([files.Text("a.yaml", "\n---\n".join(map(json.dumps, objects)))])
            ).findings
            pods.append(pod_of(owner))
            ours.append(
                any(
                    finding.rule.id == "LNT-111" and finding.severity == "error"
                    for finding in findings
                )
            )

    def is_rejected(pod: Object) -> bool:
        try:
            plane.resource("Pod").create(pod, dry_run=True)
        except ApiError as error:
            if error.status not in {403, 422}:
                raise
            return True
        return False

    plane.compare("pods that their namespace rejects", pods, ours, lambda: each(is_rejected, pods))
