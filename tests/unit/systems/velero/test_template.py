"""Schedules of Velero that leave something out, and what of that matters."""

from __future__ import annotations

import re
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.yaml_io.models import load_text as typed_text
from pytest_k8sha.systems.velero import backup_checks as velero
from pytest_k8sha.systems.velero import policies
from tests.unit.velero_backups import wanted

KINDS = [
    Kind("", "v1", "Secret", "secrets", True, frozenset()),
    Kind("", "v1", "Event", "events", True, frozenset(), short=frozenset({"ev"})),
    Kind("", "v1", "Pod", "pods", True, frozenset()),
    Kind(
        "",
        "v1",
        "PersistentVolumeClaim",
        "persistentvolumeclaims",
        True,
        frozenset(),
        short=frozenset({"pvc"}),
    ),
    Kind("batch", "v1", "Job", "jobs", True, frozenset()),
    Kind("apps", "v1", "Deployment", "deployments", True, frozenset(), short=frozenset({"deploy"})),
    Kind("apps", "v1", "ReplicaSet", "replicasets", True, frozenset(), short=frozenset({"rs"})),
]
GOLD = {"matchLabels": {"tier": "gold"}}


def there(kind: str, **meta: Any) -> dict[str, Any]:
    version = {one.kind: one.api_version for one in KINDS}[kind]
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": "o", "namespace": "shop", **meta},
    }


OBJECTS = [
    there("Deployment", labels={"tier": "gold"}),
    there("Secret", labels={"tier": "tin"}),
    there("ReplicaSet", ownerReferences=[{"kind": "Deployment", "name": "o", "controller": True}]),
    there("Event"),
]


def config(name: str) -> dict[str, Any] | None:
    """The ConfigMap with a resource policy: its name is the policy."""
    if name == "forbidden":
        raise ApiError(403, method="GET", path="/api/v1/namespaces/velero/configmaps/forbidden")
    return {"data": {"policy.yaml": name}} if name != "gone" else None


def under(policy: str, **template: Any) -> dict[str, Any]:
    return {"resourcePolicy": {"kind": "configmap", "name": f"version: v1\n{policy}"}, **template}


@pytest.fixture
def said(monkeypatch: pytest.MonkeyPatch) -> Any:
    """By subject: the cause code and the omitted objects of a failed finding, or the text of any other."""

    def ask(
        template: dict[str, Any], objects: list[Any], unlisted: dict[str, str], **given: Any
    ) -> dict[str, str]:
        schedule = {
            "metadata": {"name": "s"},
            "spec": {"template": template},
            "status": {"phase": "Enabled"},
        }
        found = {"Schedule": [schedule], "Backup": [], "BackupStorageLocation": [], "Namespace": []}

        def resource(_: str, kind: str) -> Any:
            return SimpleNamespace(list=lambda *_: found[kind], find=lambda name, _: config(name))

        client = SimpleNamespace(discovery=SimpleNamespace(preferred=[]))
        cluster: Any = SimpleNamespace(kinds=KINDS, resource=resource, client=client)
        monkeypatch.setattr(
            velero.backups, "inventory", lambda _: ({Key.of(o): o for o in objects}, unlisted)
        )
        judge = Judge()
        velero.check_schedules(cluster, wanted(**given), judge)
        failed = [finding for finding in judge.findings if finding.verdict == "failed"]
        causes = {f.subject: " ".join([f.code, *re.findall(r"\w+ shop/o", f.seen)]) for f in failed}
        return {finding.subject: finding.seen for finding in judge.findings} | causes

    return ask


@pytest.mark.parametrize(
    ("template", "given", "left_out"),
    [
        ({}, {}, ""),
        ({"includedResources": ["secrets"]}, {}, "Deployment shop/o"),
        ({"includedNamespaceScopedResources": ["secret", "deploy"]}, {}, ""),
        (
            {
                "includedNamespaceScopedResources": ["*"],
                "includedClusterScopedResources": ["nodes"],
            },
            {},
            "",
        ),
        ({"excludedResources": ["ev", "rs", "nodes"]}, {}, ""),
        ({"excludedResources": ["deployments.apps"]}, {}, "Deployment shop/o"),
        ({"excludedNamespaceScopedResources": ["deploy"]}, {"excluded": ["Deployment"]}, ""),
        ({"labelSelector": GOLD}, {}, "Secret shop/o"),
        ({"labelSelector": GOLD}, {"labels": {"tier": "gold"}}, ""),
        ({"orLabelSelectors": [GOLD, {"matchLabels": {"tier": "tin"}}]}, {}, ""),
        ({"labelSelector": {}}, {}, ""),
    ],
)
def test_a_schedule_of_a_part_is_none(
    said: Any, template: dict[str, Any], given: Any, left_out: str
) -> None:
    """By the objects that are there: what is never restored may be left out, and what the plan does not want."""
    seen = said(template, OBJECTS, {}, **given)["namespace shop: schedule"]
    assert seen == (f"no-schedule {left_out}" if left_out else "s")


def test_a_job_that_has_ended_may_be_left_out(said: Any) -> None:
    """Velero does not restore it; one that is at work is missed."""
    job, subject = there("Job"), "namespace shop: schedule"
    assert (
        said({"excludedResources": ["jobs"]}, [*OBJECTS, job], {})[subject]
        == "no-schedule Job shop/o"
    )
    job["status"] = {"completionTime": "2026-12-17T02:00:00Z"}
    assert said({"excludedResources": ["jobs"]}, [*OBJECTS, job], {})[subject] == "s"


@pytest.mark.parametrize(
    ("template", "pod", "taken"),
    [
        ({}, {}, True),
        ({}, {"claim": "other"}, False),
        ({}, {"phase": "Succeeded"}, False),
        ({}, {"labels": {"tier": "tin"}}, False),
        ({}, {"labels": {"tier": "gold", "velero.io/exclude-from-backup": "true"}}, False),
        ({"excludedResources": ["pvc"]}, {}, False),
        ({"excludedResources": ["pods"]}, {}, False),
    ],
)
def test_a_pod_brings_its_claims(
    said: Any, template: dict[str, Any], pod: dict[str, Any], taken: bool
) -> None:
    """Velero takes the claims of a pod that it takes, whatever labels they have: those of a StatefulSet have none."""
    owner = [{"kind": "StatefulSet", "name": "o", "controller": True}]
    user = there("Pod", labels=pod.get("labels", {"tier": "gold"}), ownerReferences=owner)
    user["spec"] = {
        "volumes": [
            {"persistentVolumeClaim": {"claimName": pod.get("claim", "o")}},
            {"emptyDir": {}},
        ]
    }
    user["status"] = {"phase": pod.get("phase", "Running")}
    seen = said({"labelSelector": GOLD, **template}, [user, there("PersistentVolumeClaim")], {})
    assert seen["namespace shop: schedule"] == (
        "s" if taken else "no-schedule PersistentVolumeClaim shop/o"
    )


def test_the_claims_of_unreadable_pods_are_unknown(said: Any) -> None:
    """An error is no proof that the schedule leaves a claim out."""
    seen = said({"labelSelector": GOLD}, [there("PersistentVolumeClaim")], {"Pod.": "forbidden"})
    assert seen["namespace shop: schedule"] == "s"
    assert "pods could not be read" in seen["PersistentVolumeClaim shop/o"]


def test_what_a_schedule_leaves_out_may_be_unknown(said: Any) -> None:
    """Where the namespace holds nothing yet, or a kind that is left out cannot be read. Others are no matter."""
    template, denied = {"excludedResources": ["secrets"]}, "forbidden"
    assert "positive control" in said(template, [], {})
    assert "kind Secret." in said(template, OBJECTS[:1], {"Secret.": denied})
    assert "kind *.example.com" in said(
        {"excludedResources": ["deeds"]}, OBJECTS, {"*.example.com": denied}
    )
    assert "kind *.example.com" not in said(template, OBJECTS[:1], {"*.example.com": denied})
    assert [*said(template, OBJECTS[:1], {"Deployment.apps": denied})] == [
        "namespace shop: schedule",
        "namespace shop: backups",
    ]


DISK = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"name": "disk"},
    "spec": {
        "capacity": {"storage": "8Gi"},
        "storageClassName": "fast",
        "csi": {"driver": "ebs.csi.aws.com", "volumeAttributes": {"zone": "a"}},
    },
}
MOUNTED = there("PersistentVolumeClaim", labels={"tier": "gold"}) | {
    "spec": {"volumeName": "disk", "volumeMode": "Filesystem", "accessModes": ["ReadWriteOnce"]},
    "status": {"phase": "Bound"},
}
NAMES = "includeExcludePolicy: "


@pytest.mark.parametrize(
    ("policy", "template", "left_out"),
    [
        (f"{NAMES}{{excludedNamespaceScopedResources: [secret]}}", {}, "Secret shop/o"),
        (f"{NAMES}{{includedNamespaceScopedResources: [secrets]}}", {}, "Deployment shop/o"),
        (
            f"{NAMES}{{excludedNamespaceScopedResources: [ev], excludedClusterScopedResources: [nodes]}}",
            {},
            "",
        ),
        (
            f"{NAMES}{{excludedNamespaceScopedResources: [secret]}}",
            {"includedNamespaceScopedResources": ["secrets", "deploy"]},
            "",
        ),
        (
            f"{NAMES}{{includedNamespaceScopedResources: [secret]}}",
            {"excludedNamespaceScopedResources": ["secrets"]},
            "Secret shop/o",
        ),
    ],
)
def test_a_resource_policy_leaves_kinds_out(
    said: Any, policy: str, template: dict[str, Any], left_out: str
) -> None:
    """As the template may, whose own words count first."""
    seen = said(under(policy, **template), OBJECTS, {})["namespace shop: schedule"]
    assert seen == (f"no-schedule {left_out}" if left_out else "s")


@pytest.mark.parametrize(
    ("conditions", "fits"),
    [
        ("{}", True),
        ("{capacity: '8Gi,'}", True),
        ("{capacity: '0,8Gi'}", True),
        ("{capacity: ',7Gi'}", False),
        ("{capacity: '9Gi,10Gi'}", False),
        ("{storageClass: [slow, fast]}", True),
        ("{storageClass: [slow]}", False),
        ("{csi: {}}", True),
        ("{csi: {driver: ebs.csi.aws.com, volumeAttributes: {zone: a}}}", True),
        ("{csi: {driver: ebs.csi.aws.com, volumeAttributes: {zone: b}}}", False),
        ("{csi: {driver: efs.csi.aws.com}}", False),
        ("{nfs: {}}", False),
        ("{volumeTypes: [emptyDir, csi]}", True),
        ("{volumeTypes: [nfs]}", False),
        ("{pvcLabels: {tier: gold}}", True),
        ("{pvcLabels: {tier: gold, test: 'yes'}}", False),
        ("{pvcPhase: [Bound]}", True),
        ("{pvcPhase: [Pending]}", False),
        ("{pvcVolumeMode: Block}", False),
        ("{pvcVolumeMode: [Block, Filesystem]}", True),
        ("{pvcAccessModes: [ReadWriteOnce]}", True),
        ("{pvcAccessModes: [ReadWriteOnce, ReadWriteMany]}", False),
    ],
)
def test_a_resource_policy_leaves_the_data_of_a_volume_out(
    said: Any, conditions: str, fits: bool
) -> None:
    """The claim is in the backup and comes back empty. Of several rules the first that fits counts."""
    rule = f"- conditions: {conditions}\n  action: {{type: %s}}\n"
    subject, lost = "namespace shop: schedule", "no-schedule PersistentVolumeClaim shop/o"
    objects = [MOUNTED, DISK]
    assert said(under(f"volumePolicies:\n{rule % 'skip'}"), objects, {})[subject] == (
        lost if fits else "s"
    )
    last = "- action: {type: skip}\n"
    seen = said(under(f"volumePolicies:\n{rule % 'snapshot'}{last}"), objects, {})[subject]
    assert seen == ("s" if fits else lost)


@pytest.mark.parametrize(
    ("template", "message"),
    [
        ({"resourcePolicy": {"name": "forbidden"}}, "403"),
        ({"resourcePolicy": {"name": "version: v2"}}, "version"),
        (under("volumePolicies: [{conditions: {moon: full}, action: {type: snapshot}}]"), "moon"),
        (
            under("volumePolicies: [{conditions: {capacity: 8Gi}, action: {type: snapshot}}]"),
            "capacity",
        ),
        (
            under(
                "volumePolicies: [{conditions: {capacity: '0,8 apples'}, action: {type: snapshot}}]"
            ),
            "8 apples",
        ),
        (under("volumePolicies: [{action: {type: forget}}]"), "action"),
        (
            under(
                "namespacedFilterPolicies: [{namespaces: [shop], resourceFilters: [{kinds: [pods]}]}]"
            ),
            "namespacedF",
        ),
        (under("- no: mapping"), "not YAML"),
    ],
)
def test_an_unreadable_resource_policy_leaves_it_open(
    said: Any, template: Any, message: str
) -> None:
    """It may leave out anything, so the schedule is not known to leave out nothing."""
    assert message in said(template, OBJECTS, {})["schedule s"]


@pytest.mark.parametrize("value", ["true", "True", "yes", "1.10", "010", "2026-01-01"])
def test_labels_of_a_resource_policy_need_no_quotation_marks(value: str) -> None:
    """Velero decodes them into a map of strings by gopkg.in/yaml.v3 (internal/resourcepolicies/
    volume_resources_validator.go), which gives such a field the text that stands in the file."""
    text = f"version: v1\nvolumePolicies: [{{conditions: {{pvcLabels: {{backup: {value}}}}}, action: {{type: skip}}}}]"
    policy = typed_text(text, "velero/policy", policies.Policy)
    assert policy.volumes[0].conditions.labels == {"backup": value}


def test_a_resource_policy_that_is_gone_is_missed(said: Any) -> None:
    """Velero makes no backup without it."""
    seen = said({"resourcePolicy": {"name": "gone"}}, OBJECTS, {})["namespace shop: schedule"]
    assert seen == "no-schedule"


def test_what_becomes_of_a_volume_may_be_unknown(said: Any) -> None:
    """Where it cannot be read, or a third party's plugin looks after it."""
    rules = "volumePolicies: [{conditions: {csi: {}}, action: {type: %s}}]"
    subject = "PersistentVolumeClaim shop/o: data"
    assert (
        "could not be read"
        in said(under(rules % "skip"), [MOUNTED], {"PersistentVolume.": "forbidden"})[subject]
    )
    assert "plugin" in said(under(rules % "custom"), [MOUNTED, DISK], {})[subject]
