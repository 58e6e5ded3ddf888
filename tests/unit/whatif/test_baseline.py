"""A scenario is left out for the state before a change only if its outcome cannot have been better there."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.whatif.change import baseline
from pytest_k8sha.whatif.outcomes import FENCING, Blocker, Cause, Scenario, WorkloadEffect
from pytest_k8sha.whatif.replicas import Source

DB = "StatefulSet shop/db"
ZONE_A = Scenario("lose", "zone a", ("a",))
READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
DOWN = WorkloadEffect(DB, 1, 0, 0, stateful=True, cause=Cause("volume-topology", ""))
FENCED = WorkloadEffect(DB, 1, 0, 1, stateful=True, conditions=[FENCING])
INTERRUPTED = WorkloadEffect(DB, 1, 0, 1)
BLOCKER = Blocker("PodDisruptionBudget shop/db", "a", Cause("eviction-blocked", ""))


def obj(api_version, kind, name, spec, **metadata):
    metadata = {"name": name, "namespace": "shop", "uid": name, **metadata}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def source(zones="a", *, pinned=True, uid="old", min_available=1, status=None):
    """A StatefulSet with a pod in each of the zones, and its budget."""
    labels = {"app": "db"}
    selector = {"matchLabels": labels}
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "db"}
    metadata = {"labels": labels, "ownerReferences": [{**owner, "controller": True}]}

    pods = []
    for index, zone in enumerate(zones):
        spec = {"containers": [], "nodeName": zone, "nodeSelector": {ZONE: zone} if pinned else {}}
        pod = obj("v1", "Pod", f"db-{index}", spec, uid=f"{uid}-{index}", **metadata)
        pods.append({**pod, "status": READY})

    template = {"metadata": {"labels": labels}, "spec": {"containers": []}}
    workload = {"replicas": len(zones), "selector": selector, "template": template}
    budget = {"selector": selector, "minAvailable": min_available}
    counted = {"currentHealthy": len(zones), "disruptionsAllowed": len(zones) - min_available}
    nodes = [obj("v1", "Node", zone, {}, namespace="", labels={ZONE: zone}) for zone in "ab"]
    objects = {
        "nodes": [{**node, "status": READY} for node in nodes],
        "pods": pods,
        "statefulsets.apps": [obj("apps/v1", "StatefulSet", "db", workload)],
        "poddisruptionbudgets.policy": [
            obj("policy/v1", "PodDisruptionBudget", "db", budget) | {"status": status or counted}
        ],
    }
    return Source(ClusterSnapshot("x", "v1.34.0", "", objects))


@pytest.mark.parametrize("effect", [DOWN, FENCED, INTERRUPTED])
def test_the_loss_of_an_unchanged_pod_was_no_better(effect):
    assert baseline.loss_was_no_better(source(), source(), ZONE_A, effect)


@pytest.mark.parametrize(
    ("before", "effect"),
    [
        pytest.param(source(pinned=False), DOWN, id="it could move"),
        pytest.param(source(uid="other"), FENCED, id="the pod is new"),
        pytest.param(source("ab"), INTERRUPTED, id="it had two replicas"),
        pytest.param(source(), replace(DOWN, cause=Cause("rejected", "")), id="admission"),
        pytest.param(source(), replace(DOWN, preempted=True), id="preempted"),
        pytest.param(source(), replace(FENCED, conditions=["a policy"]), id="another condition"),
    ],
)
def test_a_loss_that_the_change_may_have_made_worse_is_compared(before, effect):
    assert not baseline.loss_was_no_better(before, source(), ZONE_A, effect)


def test_an_unchanged_budget_that_allows_no_eviction_blocked_before():
    assert baseline.blocked_before(source(), source(), BLOCKER)


@pytest.mark.parametrize(
    ("before", "blocker"),
    [
        pytest.param(source(min_available=0), BLOCKER, id="the budget is stricter"),
        pytest.param(source("ab"), BLOCKER, id="it had two replicas"),
        pytest.param(
            source(), replace(BLOCKER, cause=Cause("replacement-not-ready", "")), id="room"
        ),
    ],
)
def test_a_blocker_that_the_change_may_have_caused_is_compared(before, blocker):
    assert not baseline.blocked_before(before, source(), blocker)


def test_only_an_unchanged_budget_with_a_current_status_that_allows_a_disruption_is_counted():
    after = source("ab")
    assert baseline.unaffected_budgets(source("ab"), after) == {BLOCKER.subject}

    stale = source("ab", status={"currentHealthy": 3, "disruptionsAllowed": 2})
    assert not baseline.unaffected_budgets(stale, stale)
    assert not baseline.unaffected_budgets(source(), source())
    assert not baseline.unaffected_budgets(source("ab", min_available=0), after)
    assert not baseline.unaffected_budgets(source("ab", uid="other"), after)
