"""Exit codes and the verdicts for a team follow from the code of a result's reason, and not from its text."""

from __future__ import annotations

from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.failover import mesh_failover
from pytest_k8sha.clusters.capabilities import Capabilities
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.plugin.verdicts import require_of_cluster
from pytest_k8sha.results import threshold
from pytest_k8sha.results.formats import json_export
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.ownership.teams import select
from tests import rewording
from tests.unit.results.test_model import record_of, result
from tests.unit.results.test_teams import TEAMS

OWN, OTHER = ObjectRef("Deployment", "api", "pay"), ObjectRef("Deployment", "etl", "lake")


@dataclass
class Service:
    cluster: object
    namespace: str


def unmet_requirement(**capabilities):
    """Returns the error of a check that needs real nodes."""
    cluster = SimpleNamespace(capabilities=Capabilities(**capabilities))
    needs = SimpleNamespace(impact=None, requires=["nodes:real"], promises=())
    with pytest.raises(NotEvaluated) as raised:
        require_of_cluster(SimpleNamespace(cluster=lambda _: cluster), "east", needs)
    return raised.value


def record_with(*findings, error=None, has_code=True, check="AVL-PDB-001"):
    """Returns a record with one passed check, and one that has these findings and ends with the error."""
    judge = Judge(findings=list(findings))
    verdict, reason = judge.conclude(error)
    data = result(
        verdict,
        check,
        reason=reason,
        findings=[finding.as_dict() for finding in findings],
        subjects=judge.count(),
    )
    if has_code:
        data["reason_code"] = ReasonCode.of(verdict, findings, error)

    record = record_of(data, result("passed", "A"), cluster_entry={"name": "east", "teams": TEAMS})
    record.lines[-1]["data"].update(other_failures=0)
    return record


def variants(*findings, error=None):
    """Returns the models of a record, of the same with random words, and of the same from an earlier release."""
    record = record_with(*findings, error=error)
    earlier_release = record_with(*findings, error=error, has_code=False)
    return [merge([each]) for each in (record, rewording.reworded(record), earlier_release)]


@pytest.mark.parametrize(("forbidden", "fails"), [({"nodes": "403"}, True), ({}, False)])
def test_a_requirement_that_may_not_be_read_fails_the_run(forbidden, fails):
    """One that the cluster is known to lack does not."""
    for model in variants(error=unmet_requirement(forbidden=forbidden)):
        assert bool(threshold.reasons(model, "new")) is fails


@pytest.mark.parametrize(("forbidden", "fails"), [({"nodes": "403"}, True), ({}, False)])
def test_a_peer_whose_nodes_may_not_be_read_fails_the_run(forbidden, fails):
    capabilities = Capabilities(known={"api:mesh.test": "served"}, forbidden=forbidden)
    peer = SimpleNamespace(name="west", capabilities=capabilities)
    mesh = SimpleNamespace(name="Mesh", api_group="mesh.test")
    service = Service(SimpleNamespace(name="east"), "shop")
    judge = Judge()
    mesh_failover.failover_trials(
        [peer], SimpleNamespace(mesh=mesh, service=service, limit=1), judge
    )

    for model in variants(*judge.findings):
        assert bool(threshold.reasons(model, "new")) is fails


@pytest.mark.parametrize(("check", "fails"), [("OUR-NOD-001", True), ("AVL-PDB-001", False)])
def test_the_text_of_an_unknown_requirement_counts_only_for_the_check_of_a_user(check, fails):
    error = NotEvaluated(str(unmet_requirement(forbidden={"nodes": "403"})))
    model = merge([record_with(error=error, check=check)])
    assert bool(threshold.reasons(model, "new")) is fails


def reason_for_payments(model):
    return next(r for r in select(model, ["payments"]).results if r.check == "AVL-PDB-001").reason


@pytest.mark.parametrize(
    "finding", [Finding.inconclusive(OTHER, "no answer"), Finding.skipped(OTHER, "scaled to 0")]
)
def test_a_team_gets_its_own_conclusion_unless_an_error_ended_the_check(finding):
    assert len({reason_for_payments(model) for model in variants(finding)}) == 1

    for model in variants(finding, Finding.passed(OWN), error=Inconclusive("the API is gone")):
        original = next(r for r in model.results if r.check == "AVL-PDB-001")
        assert (original.verdict, reason_for_payments(model)) == ("inconclusive", original.reason)


def test_the_json_export_has_only_the_listed_keys():
    model, *_ = variants(error=Inconclusive("the API is gone"))
    assert not any("reason_code" in data for data in json_export.as_json(model)["results"])
