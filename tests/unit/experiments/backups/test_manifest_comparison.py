"""Comparing the objects of a manifest backup with those of a cluster."""

import copy
import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.restore import manifests
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.manifests import backup, completeness
from pytest_k8sha.experiments.backups.manifests.completeness import Class
from pytest_k8sha.experiments.backups.plan import ManifestsPlan, RestorePlan


def make_object(kind, name="a", api_version="v1", **fields):
    metadata = {"name": name, "namespace": "shop"}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


CONFIG_MAP = make_object("ConfigMap", data={"k": "v"})
PORTS = [{"port": 80, "nodePort": 30001}]
SERVICE = make_object(
    "Service", spec={"clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1"], "ports": PORTS}
)


def with_field(obj, path, value):
    """Returns a copy of an object with a value at a path such as ``spec.ports.0.port``."""
    result = copy.deepcopy(obj)
    *parents, field = path.split(".")

    parent = result
    for part in parents:
        parent = parent[int(part)] if isinstance(parent, list) else parent[part]
    parent[field] = value
    return result


def by_key(*objects):
    return {Key.of(obj): obj for obj in objects}


def differences(first, second):
    return normalize.differences(normalize.normal(first), normalize.normal(second))


@pytest.mark.parametrize(
    ("obj", "path", "value"),
    [
        (CONFIG_MAP, "metadata.uid", "u"),
        (CONFIG_MAP, "metadata.resourceVersion", "7"),
        (CONFIG_MAP, "metadata.creationTimestamp", "2026-01-01T00:00:00Z"),
        (CONFIG_MAP, "metadata.managedFields", [{}]),
        (CONFIG_MAP, "metadata.ownerReferences", [{"name": "o"}]),
        (CONFIG_MAP, "metadata.labels", {"velero.io/backup-name": "b"}),
        (CONFIG_MAP, "status", {"phase": "x"}),
        (CONFIG_MAP, "metadata.annotations", {}),
        (SERVICE, "spec.clusterIP", "10.0.0.9"),
        (SERVICE, "spec.ports.0.nodePort", 31000),
    ],
)
def test_a_field_that_the_cluster_sets_is_ignored(obj, path, value):
    restored = with_field(obj, path, value)

    assert normalize.normal(restored) == normalize.normal(obj)


@pytest.mark.parametrize(
    ("obj", "path", "value", "reported_path"),
    [
        (CONFIG_MAP, "metadata.finalizers", ["f"], "metadata.finalizers"),
        (CONFIG_MAP, "metadata.labels", {"app": "x"}, "metadata.labels"),
        (CONFIG_MAP, "metadata.annotations", {"a": "b"}, "metadata.annotations"),
        (CONFIG_MAP, "data.k", "w", "data.k"),
        (SERVICE, "spec.clusterIP", "None", "spec.clusterIP"),
        (SERVICE, "spec.ports.0.port", 81, "spec.ports[0].port"),
    ],
)
def test_a_field_that_a_user_sets_is_compared(obj, path, value, reported_path):
    restored = with_field(obj, path, value)

    assert differences(obj, restored)[0] == reported_path


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({"from": [{"podSelector": {}}]}, {"from": [{"namespaceSelector": {}}]}),
        ({"subresources": {"status": {}}}, {}),
        ({"volumes": [{"name": "v", "emptyDir": {}}]}, {"volumes": [{"name": "v"}]}),
    ],
    ids=["selector", "subresource", "volume-source"],
)
def test_an_empty_mapping_with_a_meaning_is_compared(first, second):
    assert differences(make_object("Thing", spec=first), make_object("Thing", spec=second))


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({"podSelector": {"matchLabels": {}}}, {"podSelector": {}}),
        ({"template": {"metadata": {"creationTimestamp": None}}}, {"template": {}}),
        ({"strategy": {}, "containers": [{"resources": {}}]}, {"containers": [{}]}),
    ],
    ids=["match-labels", "template-metadata", "strategy-and-resources"],
)
def test_an_empty_mapping_that_a_server_may_omit_is_ignored(first, second):
    assert differences(make_object("Thing", spec=first), make_object("Thing", spec=second)) == []


def test_a_node_port_that_was_applied_explicitly_is_compared():
    """External load balancers may depend on it."""
    applied = json.dumps({"spec": {"ports": PORTS}})
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": applied}
    original = with_field(SERVICE, "metadata.annotations", annotations)

    restored = with_field(original, "spec.ports.0.nodePort", 31000)

    assert differences(original, restored)


CONTROLLED = with_field(CONFIG_MAP, "metadata.ownerReferences", [{"controller": True}])
# For each class: an object in the backup and its counterpart in a cluster whose Secrets cannot be listed.
EXAMPLES = {
    Class.EQUAL: (CONFIG_MAP, CONFIG_MAP),
    Class.DIFFERENT: (CONFIG_MAP, with_field(CONFIG_MAP, "data.k", "other")),
    Class.MISSING: (CONFIG_MAP, None),
    Class.SKIPPED: (CONTROLLED, None),
    Class.EXTRA: (None, CONFIG_MAP),
    Class.UNKNOWN: (make_object("Secret"), None),
}
CLASSES_BY_NAME = st.dictionaries(
    st.text("abc", min_size=1), st.sampled_from(list(EXAMPLES)), max_size=20
)


def compare_examples(classes_by_name):
    stored = {}
    live = {}
    for name, object_class in classes_by_name.items():
        in_backup, in_cluster = EXAMPLES[object_class]
        if in_backup:
            stored |= by_key(with_field(in_backup, "metadata.name", name))
        if in_cluster:
            live |= by_key(with_field(in_cluster, "metadata.name", name))
    return completeness.compare(stored, live, {"Secret.": "forbidden"})


@given(CLASSES_BY_NAME)
def test_each_object_is_classified_independently_of_the_others(classes_by_name):
    comparison = compare_examples(classes_by_name)

    actual = {key.name: object_class for key, (object_class, _) in comparison.classes.items()}
    assert actual == classes_by_name


@given(CLASSES_BY_NAME)
def test_a_restore_is_complete_unless_an_object_is_different_missing_or_unknown(classes_by_name):
    incomplete = {Class.DIFFERENT, Class.MISSING, Class.UNKNOWN}

    comparison = compare_examples(classes_by_name)

    assert comparison.complete == incomplete.isdisjoint(classes_by_name.values())


def default_object(kind):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": "default", "uid": "u"}}


@pytest.mark.parametrize("kind", ["ServiceAccount", "Namespace"])
def test_a_default_object_that_every_cluster_creates_is_skipped(kind):
    assert normalize.skipped(default_object(kind))


@pytest.mark.parametrize(
    ("kind", "path", "value"),
    [
        ("ServiceAccount", "imagePullSecrets", [{"name": "registry"}]),
        (
            "ServiceAccount",
            "metadata.annotations",
            {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/shop"},
        ),
        ("Namespace", "metadata.labels", {"pod-security.kubernetes.io/enforce": "restricted"}),
    ],
    ids=["pull-secret", "iam-role", "pod-security-label"],
)
def test_a_customized_default_object_is_compared(kind, path, value):
    default = default_object(kind)
    customized = with_field(default, path, value)

    comparison = completeness.compare(by_key(customized), by_key(default))

    assert not normalize.skipped(customized)
    assert comparison.counts[Class.DIFFERENT] == 1


def test_an_object_that_lost_its_owner_is_restored_but_reported_as_an_orphan():
    """The garbage collector will never delete it."""
    owned = with_field(CONFIG_MAP, "metadata.ownerReferences", [{"name": "owner"}])

    comparison = completeness.compare(by_key(owned), by_key(CONFIG_MAP))

    assert comparison.complete
    assert comparison.orphans == [Key.of(owned)]


def test_the_finding_for_a_missing_object_refers_to_it():
    deployment = make_object("Deployment", api_version="apps/v1")
    comparison = completeness.compare(by_key(deployment), {})
    judge = Judge()

    completeness.report(judge, comparison)

    (finding,) = judge.findings
    assert finding.code == "missing-object"
    assert finding.object == ObjectRef.of(deployment)


def verdict_of_backup(*, required, stored, live=(), list_errors=None):
    path = Path("backup")
    contents = backup.Backup(path, by_key(*stored))
    inspection = manifests.BackupInspection(path, contents, [], by_key(*live), list_errors or {})
    judge = Judge()
    plan = RestorePlan(manifests=ManifestsPlan(required=required))
    manifests.check_readable(inspection, plan, judge)
    return judge.conclude()[0]


@pytest.mark.parametrize(
    ("forbidden_kind", "expected"), [("Secret", Verdict.PASSED), ("Service", Verdict.INCONCLUSIVE)]
)
def test_a_kind_that_cannot_be_listed_must_be_in_the_backup(forbidden_kind, expected):
    verdict = verdict_of_backup(
        required=["Secret"],
        stored=[make_object("Secret")],
        list_errors={f"{forbidden_kind}.": "403"},
    )

    assert verdict is expected


def test_a_kind_of_another_api_group_does_not_replace_a_required_kind():
    core = make_object("Service", spec={"type": "ExternalName"})
    knative = make_object("Service", api_version="serving.knative.dev/v1")

    verdict = verdict_of_backup(required=["Service"], stored=[knative], live=[core, knative])

    assert verdict is Verdict.FAILED
