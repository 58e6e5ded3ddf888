"""A copy keeps only some unhealthy objects of its source, and counts the others."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.availability import cluster_state, unhealthy_objects
from pytest_k8sha.clusters.providers.twin import origin, unhealthy
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.diagnosis.state import ClusterState

TAKEN = "2026-01-01T00:00:00Z"


def namespace(name, **metadata):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}


@pytest.mark.parametrize(("count", "left_out"), [(10, []), (13, [3])])
def test_the_objects_beyond_the_limit_are_inconclusive(count, left_out):
    terminating = [namespace(f"n{number}", deletionTimestamp=TAKEN) for number in range(count)]
    snapshot = ClusterSnapshot("prod", "v1.34.0", TAKEN, {"namespaces": terminating}, {})
    kept = unhealthy.hidden_by_copy(snapshot)
    system = origin.recorded(namespace("kube-system"), snapshot, kept, unhealthy.omitted(snapshot))

    state = ClusterState(0, {("", "Namespace"): [system]})
    cluster_state._add_source(state, [])
    judge = Judge()
    unhealthy_objects._judge_unread(state, judge)

    assert len(kept) == 10
    assert list(state.omitted.values()) == left_out
    assert sum(finding.is_inconclusive for finding in judge.findings) == len(left_out)
