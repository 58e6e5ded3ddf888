"""A replacement pod has the template that its controller uses, and today's admission defaults."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.restarts import checks as restarts
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.restarts.admission import Admission
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.workloads import owners
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.unit.models.restarts.test_restarts import (
    POD_RULES,
    codes,
    container,
    node,
    obj,
    owned_by,
    running,
)

ADMISSION = restarts.check_built_in_admission
NODES = restarts.check_matching_nodes
SKIPPED = str(Verdict.NOT_EVALUATED)

SMALL = {"containers": [container("1")]}
LARGE = {"containers": [container("3")]}
QUOTA = obj("ResourceQuota", "cpu", status={"hard": {"cpu": "2"}})
TAINTED = node("a", taints=[{"key": "pool", "effect": "NoSchedule"}])
TOLERATIONS = [{"key": "pool", "operator": "Exists"}]
INJECTOR = obj(
    "MutatingWebhookConfiguration",
    "injector",
    "",
    webhooks=[{"name": "injector", "rules": POD_RULES}],
)
DEFAULT_CLASS = obj("PriorityClass", "new", "", value=1, globalDefault=True)
SCOPE = {"scopeName": "PriorityClass", "operator": "In", "values": ["new"]}
CLASS_QUOTA = obj(
    "ResourceQuota",
    "new",
    spec={"scopeSelector": {"matchExpressions": [SCOPE]}},
    status={"hard": {"pods": "0"}},
)


def run(check, *objects, forbidden=""):
    def listed(_group, kind):
        if kind == forbidden:
            raise Inconclusive("forbidden")
        return [o for o in (obj("Namespace", "shop", ""), *objects) if o["kind"] == kind]

    inventory = Inventory(
        workloads=[Workload(o) for o in objects if o["kind"] in {"StatefulSet", "Deployment"}],
        replica_sets=listed("", "ReplicaSet"),
        pods=listed("", "Pod"),
        nodes=listed("", "Node"),
        limits=listed("", "LimitRange"),
        objects=listed,
    )
    cluster = SimpleNamespace(snapshot=SimpleNamespace(derived=lambda _, compute, **__: compute()))
    subject = restarts.Restarts(cluster, owners.complete(inventory, lambda _: None), ["shop"])
    subject.lookup = Lookup(listed)
    subject.admission = lambda: Admission(subject.lookup, 34)

    findings = []
    check(subject, SimpleNamespace(add=findings.extend))
    return codes(findings)


def paused(old, new):
    spec = {"paused": True, "template": {"spec": new}}
    old_spec = {"replicas": 1, "template": {"spec": old}}
    return [
        obj("Deployment", "web", apiVersion="apps/v1", spec=spec),
        obj("ReplicaSet", "web-1", metadata=owned_by("Deployment", "web"), spec=old_spec),
        obj("Pod", "web-1-a", metadata=owned_by("ReplicaSet", "web-1"), spec=old),
    ]


def stalled(old, new):
    deployment, *owned = paused(old, new)
    del deployment["spec"]["paused"]
    deployment["status"] = {"conditions": [{"type": "Progressing", "status": "False"}]}
    return [deployment, *owned]


def partitioned(old, new, replicas=1, revision="old"):
    stateful_set, pod = running(
        {"metadata": {"labels": {"controller-revision-hash": revision}}}, **old
    )
    stateful_set["status"] = {"currentRevision": "old", "updateRevision": "new"}
    stateful_set["spec"] = {
        "replicas": replicas,
        "template": {"spec": new},
        "updateStrategy": {"rollingUpdate": {"partition": 1}},
    }
    return [stateful_set, pod]


def sandboxed(admitted=None, **class_fields):
    runtime_class = obj("RuntimeClass", "sandbox", "", **class_fields)
    return [*running({"spec": admitted or {}}, runtimeClassName="sandbox"), runtime_class]


@pytest.mark.parametrize("rollout", [paused, stalled, partitioned])
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [(LARGE, SMALL, "quota"), (SMALL, LARGE, "quota"), (SMALL, SMALL, "passed")],
)
def test_the_quota_must_admit_the_template_in_use_and_the_new_one(rollout, old, new, expected):
    assert run(ADMISSION, QUOTA, *rollout(old, new)) == [expected]


@pytest.mark.parametrize(("old", "new"), [(LARGE, SMALL), (SMALL, LARGE), (LARGE, LARGE)])
def test_either_side_of_a_partition_fails_the_workload_once(old, new):
    assert run(ADMISSION, QUOTA, *partitioned(old, new, replicas=2)) == ["quota"]


@pytest.mark.parametrize(("selector", "expected"), [({"zone": "a"}, "node-taints"), ({}, "passed")])
def test_a_pod_below_the_partition_keeps_its_selector_but_not_its_node(selector, expected):
    assert run(NODES, TAINTED, node("b"), *partitioned({"nodeSelector": selector}, SMALL)) == [
        expected
    ]


def test_a_rollout_that_progresses_is_judged_by_its_new_template():
    """Its old pods are about to be replaced."""
    deployment, *owned = stalled(LARGE, SMALL)
    deployment["status"]["conditions"][0]["status"] = "True"

    assert run(ADMISSION, QUOTA, deployment, *owned) == ["passed"]


def test_a_stalled_rollout_ignores_a_replica_set_without_replicas():
    """That ReplicaSet recreates no pod."""
    deployment, replica_set, _ = stalled(LARGE, SMALL)
    replica_set["spec"]["replicas"] = 0

    assert run(ADMISSION, QUOTA, deployment, replica_set) == ["passed"]


@pytest.mark.parametrize(
    ("parameters", "expected"), [({}, "quota"), ({"rollingUpdate": {"partition": 0}}, "passed")]
)
def test_a_stateful_set_without_update_parameters_recreates_old_pods(parameters, expected):
    """The API server does not add them to a strategy that has only a type."""
    stateful_set, pod = partitioned(LARGE, SMALL, replicas=3)
    stateful_set["spec"]["updateStrategy"] = {"type": "RollingUpdate", **parameters}
    stateful_set["status"]["currentReplicas"] = 2

    assert run(ADMISSION, QUOTA, stateful_set, pod) == [expected]


def test_a_revision_without_a_pod_is_skipped():
    assert run(ADMISSION, *partitioned(SMALL, SMALL, revision="new")) == [SKIPPED]


@pytest.mark.parametrize(
    ("limit", "request_", "expected"),
    [("3", "1", "limit-range:cpu"), ("2", "2", "limit-range:cpu"), ("2", "1", "passed")],
)
def test_container_defaults_must_fit_the_pod_level_resources(limit, request_, expected):
    item = {"type": "Container", "default": {"cpu": limit}, "defaultRequest": {"cpu": request_}}
    workload = running(
        containers=[{"name": "a"}, {"name": "b"}], resources={"limits": {"cpu": "2"}}
    )

    assert run(ADMISSION, obj("LimitRange", "cpu", spec={"limits": [item]}), *workload) == [
        expected
    ]


@pytest.mark.parametrize(
    ("fields", "expected"), [({}, "quota"), ({"priorityClassName": "own"}, "passed")]
)
def test_a_new_default_priority_class_applies_unless_the_template_has_one(fields, expected):
    assert run(ADMISSION, DEFAULT_CLASS, CLASS_QUOTA, *running(**fields)) == [expected]


@pytest.mark.parametrize(("webhooks", "expected"), [([], "quota"), ([INJECTOR], SKIPPED)])
def test_an_earlier_priority_class_is_replaced_unless_a_webhook_may_set_it(webhooks, expected):
    classes = [DEFAULT_CLASS, obj("PriorityClass", "old", "", value=0)]
    workload = running({"spec": {"priorityClassName": "old"}})

    assert run(ADMISSION, CLASS_QUOTA, *classes, *webhooks, *workload) == [expected]


@pytest.mark.parametrize(("quota", "expected"), [(QUOTA, "passed"), (CLASS_QUOTA, SKIPPED)])
def test_priority_classes_are_needed_only_for_a_scoped_quota(quota, expected):
    assert run(ADMISSION, quota, *running(), forbidden="PriorityClass") == [expected]


@pytest.mark.parametrize(("old", "new", "expected"), [("1", "2", "quota"), ("2", "1", "passed")])
def test_the_current_overhead_counts(old, new, expected):
    workload = sandboxed({"overhead": {"cpu": old}}, overhead={"podFixed": {"cpu": new}})
    assert run(ADMISSION, QUOTA, *workload) == [expected]


@pytest.mark.parametrize("has_operator", [False, True])
def test_a_new_selector_of_the_runtime_class_needs_a_node(has_operator):
    workload = sandboxed(scheduling={"nodeSelector": {"zone": "b"}})
    if has_operator:
        del workload[0]
        workload[0]["metadata"]["ownerReferences"][0] |= {
            "apiVersion": "example.com/v1",
            "kind": "Database",
        }

    assert run(NODES, node("a"), *workload) == ["node-labels"]


@pytest.mark.parametrize(("webhooks", "expected"), [([], "passed"), ([INJECTOR], "inconclusive")])
def test_an_earlier_selector_of_the_runtime_class_does_not_fail(webhooks, expected):
    workload = sandboxed(
        {"nodeSelector": {"pool": "old"}}, scheduling={"nodeSelector": {"zone": "a"}}
    )
    assert run(NODES, node("a"), *webhooks, *workload) == [expected]


def test_the_template_must_not_contradict_the_runtime_class():
    stateful_set, *others = sandboxed(scheduling={"nodeSelector": {"zone": "b"}})
    stateful_set = merge(
        stateful_set, {"spec": {"template": {"spec": {"nodeSelector": {"zone": "a"}}}}}
    )

    assert run(NODES, node("a"), node("b"), stateful_set, *others) == ["node-labels"]


@pytest.mark.parametrize(("current", "expected"), [(TOLERATIONS, "passed"), ([], SKIPPED)])
def test_a_toleration_is_certain_only_while_the_runtime_class_has_it(current, expected):
    workload = sandboxed({"tolerations": TOLERATIONS}, scheduling={"tolerations": current})
    assert run(NODES, TAINTED, *workload) == [expected]


def test_an_unreadable_runtime_class_is_skipped():
    assert run(NODES, node("a"), *sandboxed(), forbidden="RuntimeClass") == [SKIPPED]


@pytest.mark.parametrize(
    ("kind", "plural"), [("Gateway", "gateways"), ("Policy", "policies"), ("Class", "classes")]
)
def test_a_kind_that_was_not_copied_is_not_taken_for_empty(monkeypatch, kind, plural):
    source = SimpleNamespace(unread={f"{plural}.example.com": "forbidden"})
    monkeypatch.setattr(restarts, "_source_of_copy", lambda _: source)

    with pytest.raises(Inconclusive, match="they were not copied"):
        restarts.list_kind(None, "example.com", kind)
