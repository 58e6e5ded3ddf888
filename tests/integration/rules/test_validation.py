"""The linter refuses what a strict dry run refuses, and nothing else. ``K8SHA_TEST_OBJECTS`` names a file with other
valid objects, and ``K8SHA_TEST_EDITS`` the number of edits."""

from __future__ import annotations

import json
import os
from pathlib import Path
from random import Random

import yaml

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.rules.lint import files
from pytest_k8sha.rules.lint.linter import lint
from tests.integration.rules import edits
from tests.integration.rules.control_plane import ControlPlane, Object, each

OBJECTS = Path(os.environ.get("K8SHA_TEST_OBJECTS") or Path(__file__).with_name("valid_objects.yaml"))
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
        plane.cluster.client.request("POST", path, query={"dryRun": "All", "fieldValidation": "Strict"}, body=obj)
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
        claims = [claim.get("metadata", {}).get("name", "") for claim in spec.get("volumeClaimTemplates") or []]
        volumes = [{"name": name, "persistentVolumeClaim": {"claimName": "data"}} for name in dict.fromkeys(claims)]
        pod["volumes"] = volumes + [volume for volume in pod.get("volumes") or [] if volume.get("name") not in claims]
        pod |= {"hostname": f"{obj['metadata']['name']}-0", "subdomain": spec.get("serviceName", "")}
    metadata = {key: value for key, value in template.get("metadata", {}).items() if key in {"labels", "annotations"}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {**metadata, "name": "pod"}, "spec": pod}


def server_refusal(plane: ControlPlane, namespace: str, obj: Object) -> str:
    if not any((obj.get("metadata") or {}).get(key) for key in ("name", "generateName")):
        return "kubectl apply needs a name, although the API server generates one for a LimitRange"
    if refusal := dry_run(plane, namespace, obj):
        return refusal
    claims = (obj.get("spec") or {}).get("volumeClaimTemplates") or []
    created = [{"apiVersion": "v1", "kind": "PersistentVolumeClaim", **c, "metadata": {"name": "data"}} for c in claims]
    return next(filter(None, (dry_run(plane, namespace, o) for o in (first_pod(obj), *created) if o)), ACCEPTED)


def linter_refusal(obj: Object) -> str:
    findings = lint(files.Texts([files.Text("object.json", json.dumps(obj))])).findings
    refusals = [f for f in findings if f.rule in {"LNT-002", "LNT-003", "LNT-004", "LNT-080"}]
    return next((str(f) for f in refusals if not f.code.startswith("defaults-exceed-ratio")), ACCEPTED)


def test_the_linter_refuses_what_the_api_server_refuses(plane: ControlPlane, random: Random) -> None:
    namespace, objects = plane.namespace(), list(yaml.safe_load_all(OBJECTS.read_text()))
    assert [server_refusal(plane, namespace, obj) or linter_refusal(obj) for obj in objects] == [""] * len(objects)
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
    plane.compared[f"edits that the linter refuses, of {refused} that a dry run refuses"] = refused - len(missed)
    accepted = len(cases) - refused
    plane.compared[f"edits that the linter accepts, of {accepted} that a dry run accepts"] = accepted - len(
        false_alarms
    )
    assert len(cases) > 0.95 * len(chosen)
    assert not false_alarms, "\n".join(false_alarms)
    assert len(missed) <= (1 - FLOOR) * refused, "\n".join(missed)
