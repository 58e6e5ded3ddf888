"""The verdicts on statuses that the controllers of Open Cluster Management write, and the time limit for drift."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.checks.failover import federation_sample, federation_trials
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation.propagation import Arrival
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.systems.ocm.checks import check_status
from pytest_k8sha.systems.ocm.federation_engines import OpenClusterManagement
from pytest_k8sha.systems.ocm.lint_rules import CLUSTER, WORK
from tests import detection


def conditions(**statuses: bool) -> Object:
    return {
        "conditions": [{"type": name, "status": str(status)} for name, status in statuses.items()]
    }


def hub_object(kind: str, status: Object) -> Object:
    metadata = {
        "name": "web",
        "namespace": "shop",
        "labels": {f"{WORK}/manifestworkreplicaset": "shop.web"},
    }
    group = CLUSTER if kind == "Placement" else WORK
    return {"apiVersion": f"{group}/v1", "kind": kind, "metadata": metadata, "status": status}


def codes(*objects: Object) -> list[str]:
    kinds = [
        SimpleNamespace(group=o["apiVersion"].partition("/")[0], kind=o["kind"], api_version="")
        for o in objects
    ]
    snapshot = SimpleNamespace(
        read_only=True, compressed=lambda _, kind: [o for o in objects if o["kind"] == kind]
    )
    cluster: Any = SimpleNamespace(kinds=kinds, snapshot=snapshot)
    judge = Judge()
    check_status(cluster, judge)
    assert judge.conclude()[0] in {Verdict.PASSED, Verdict.FAILED}
    return detection.codes(judge)


@pytest.mark.parametrize(
    ("is_complete", "expected"),
    [(True, []), (False, ["condition:Available", "condition:ManifestworkApplied"])],
)
def test_only_the_objects_of_a_complete_work_may_be_gone(
    is_complete: bool, expected: list[str]
) -> None:
    work = hub_object(
        "ManifestWork", conditions(Applied=True, Available=False, Complete=is_complete)
    )
    work_set = hub_object(
        "ManifestWorkReplicaSet", conditions(PlacementVerified=True, ManifestworkApplied=False)
    )
    assert codes(work, work_set) == expected


def test_one_degraded_object_fails_its_work() -> None:
    manifests = [
        {"resourceMeta": {"kind": "Deployment", "name": name}}
        | conditions(Degraded=name == "stuck")
        for name in ("ready", "stuck")
    ]
    status = conditions(Applied=True, Available=True, Degraded=False) | {
        "resourceStatus": {"manifests": manifests}
    }
    assert codes(hub_object("ManifestWork", status)) == ["degraded:Deployment/stuck"]


@pytest.mark.parametrize(("reached", "expected"), [(2, []), (1, ["rollout-incomplete"])])
def test_a_rollout_must_reach_every_selected_cluster(reached: int, expected: list[str]) -> None:
    placement = hub_object(
        "Placement", conditions(PlacementSatisfied=True) | {"numberOfSelectedClusters": 2}
    )
    status = conditions(PlacementVerified=True, ManifestworkApplied=True)
    status["placementSummary"] = [{"name": "web", "summary": {"total": reached}}]
    assert codes(placement, hub_object("ManifestWorkReplicaSet", status)) == expected


def test_a_misconfigured_placement_is_not_blamed_on_its_clusters() -> None:
    status = conditions(PlacementMisconfigured=True, PlacementSatisfied=False)
    assert codes(hub_object("Placement", status)) == ["condition:PlacementMisconfigured"]


def test_the_limit_for_drift_includes_the_period_of_the_agent(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The agent may take six minutes, and the default plan allows five for a change."""
    member, limits = MagicMock(), []
    member.resource().patch.return_value = {"data": {"cluster": "drift"}, "spec": {"replicas": 1}}
    sample = federation_sample.Sample(OpenClusterManagement({}), {"east": member}, "trial")

    def arrive(_lacks: object, _began: float, limit: float) -> Arrival:
        limits.append(limit)
        return Arrival(Interval(359, 360))

    monkeypatch.setattr(sample.engine, "distribute", lambda *_: None)
    monkeypatch.setattr(federation_trials, "temporary_sample", lambda _: nullcontext(sample))
    monkeypatch.setattr(federation_sample, "measure_arrival", arrive)
    federation_trials.check_drift(sample.engine, judge := Judge())
    assert (judge.conclude()[0], limits) == (Verdict.PASSED, [300, 660, 660])
