"""When a rollout is complete, and how many pods it replaces at a time."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.rollouts import (
    is_below_partition,
    is_complete,
    is_manual,
    is_settled,
    max_unavailable,
    update_limits,
)

REPLICAS = dict.fromkeys(["replicas", "updatedReplicas", "readyReplicas", "availableReplicas"], 3)
DAEMONS = dict.fromkeys(
    ["desiredNumberScheduled", "updatedNumberScheduled", "numberReady", "numberAvailable"], 3
)
PARTITIONED = {"updateStrategy": {"rollingUpdate": {"partition": 2}}}
ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}


def workload(kind, spec, status):
    """Returns a workload with three pods, whose rollout is complete unless ``status`` says otherwise."""
    counts = DAEMONS if kind == "DaemonSet" else REPLICAS
    return {
        "kind": kind,
        "metadata": {"generation": 2},
        "spec": {"replicas": 3, **spec},
        "status": {"observedGeneration": 2, **counts, **status},
    }


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize(("observed", "expected"), [(2, True), (1, False), (None, False)])
def test_only_a_current_status_shows_a_complete_rollout(kind, observed, expected):
    assert is_complete(workload(kind, {}, {"observedGeneration": observed})) is expected


@pytest.mark.parametrize(
    ("kind", "status"),
    [
        ("Deployment", {"updatedReplicas": 2}),
        ("Deployment", {"availableReplicas": 2}),
        ("Deployment", {"replicas": 4}),
        ("StatefulSet", {"readyReplicas": 2}),
        ("StatefulSet", {"updatedReplicas": 2, "currentRevision": "a", "updateRevision": "a"}),
        ("DaemonSet", {"updatedNumberScheduled": 2}),
        ("DaemonSet", {"numberAvailable": 2}),
    ],
)
def test_an_old_or_unavailable_pod_keeps_a_rollout_incomplete(kind, status):
    assert not is_complete(workload(kind, {}, status))


@pytest.mark.parametrize(("updated", "expected"), [(0, False), (1, True)])
def test_a_rollout_is_complete_at_its_partition(updated, expected):
    assert (
        is_complete(workload("StatefulSet", PARTITIONED, {"updatedReplicas": updated})) is expected
    )


@pytest.mark.parametrize(
    ("kind", "spec"),
    [("Deployment", {"paused": True}), ("StatefulSet", ON_DELETE), ("DaemonSet", ON_DELETE)],
)
def test_a_manual_rollout_is_settled_but_not_complete(kind, spec):
    waiting = workload(kind, spec, {"updatedReplicas": 0, "updatedNumberScheduled": 0})

    assert is_manual(waiting)
    assert is_settled(waiting)
    assert not is_complete(waiting)


def test_on_delete_is_not_settled_while_a_pod_is_unready():
    assert not is_settled(workload("StatefulSet", ON_DELETE, {"readyReplicas": 2}))


def test_the_partition_counts_from_the_first_ordinal():
    stateful_set = workload("StatefulSet", {**PARTITIONED, "ordinals": {"start": 5}}, {})

    assert is_below_partition(stateful_set, 6)
    assert not is_below_partition(stateful_set, 7)


@pytest.mark.parametrize(
    ("rolling_update", "replicas", "expected"),
    [
        (None, 3, (1, 0)),
        (None, 10, (3, 2)),
        ({"maxSurge": None, "maxUnavailable": None}, 10, (3, 2)),
        ({"maxSurge": 0}, 3, (0, 1)),
        ({"maxSurge": 2, "maxUnavailable": 0}, 8, (2, 0)),
    ],
)
def test_limits_are_defaulted_rounded_and_never_both_zero(rolling_update, replicas, expected):
    assert update_limits(rolling_update, replicas) == expected


@pytest.mark.parametrize(("kind", "expected"), [("StatefulSet", 2), ("DaemonSet", 3)])
def test_only_a_daemon_set_rounds_max_unavailable_up(kind, expected):
    spec = {"updateStrategy": {"rollingUpdate": {"maxUnavailable": "50%"}}}

    assert max_unavailable(kind, spec, 5) == expected


def test_recreate_stops_all_pods():
    assert max_unavailable("Deployment", {"strategy": {"type": "Recreate"}}, 5) == 5
