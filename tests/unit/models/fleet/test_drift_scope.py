"""A comparison without differences says what it left out."""

from __future__ import annotations

import json
from contextlib import nullcontext

import pytest
from click.testing import CliRunner

from pytest_k8sha.checks.failover.fleet_drift import check_drift
from pytest_k8sha.cli.production import fleet
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.models.fleet.cluster_status import ClusterStatus
from pytest_k8sha.models.fleet.overview import Overview
from tests.unit.addon_clusters import resource
from tests.unit.experiments.federation.listed_clusters import ListedCluster

OBJECTS = [
    resource("ConfigMap", "ledger/settings"),
    resource("postgresql.acid.zalan.do", "ledger/db"),
    resource("StatefulSet.apps", "ledger/db", ownerReferences=[{"controller": True}]),
    resource("Secret", "ledger/db"),
]
CLUSTERS = {name: ListedCluster(name, *OBJECTS) for name in ("east", "west")}


@pytest.fixture
def drift(monkeypatch):
    monkeypatch.setattr(fleet, "_states", lambda *_, **__: CLUSTERS)
    monkeypatch.setattr("pytest_k8sha.cli.existing_clusters.opened", nullcontext)
    return lambda *arguments: CliRunner().invoke(fleet.drift, arguments, catch_exceptions=False)


def test_the_command_names_secrets_and_still_succeeds(drift):
    result = drift("--namespace", "ledger")

    assert result.exit_code == 0
    assert "v1/Secret" in result.output


def test_its_json_has_the_kinds_and_the_objects_of_controllers(drift):
    left_out = json.loads(drift("--json").output)["left_out"]

    assert left_out["kinds"] == ["v1/Secret", "acid.zalan.do/v1/postgresql"]
    assert sum(left_out["objects"].values()) == 2


def test_the_check_passes_and_names_what_its_set_lacks():
    judge = Judge()
    plan = Plan.model_validate({"sets": [{"name": "ledger", "kinds": ["v1/ConfigMap"]}]})

    check_drift(Overview(list(map(ClusterStatus, CLUSTERS)), clusters=CLUSTERS), plan, judge)

    verdict, reason = judge.conclude()
    assert verdict is Verdict.PASSED
    assert "v1/Secret" in reason
