"""Reports read the object of a finding from its fields, and from its text only if it has none."""

from __future__ import annotations

import copy
import inspect
import json
import pkgutil
from contextlib import suppress
from dataclasses import asdict, replace
from importlib import import_module
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability import workloads
from pytest_k8sha.checks.availability.workloads.disruptions import budgets
from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.catalogue.declaration import Cause, spec_of
from pytest_k8sha.core.catalogue.system_checks import checks_by_id
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Impact, ObjectRef
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.plan import Plan
from pytest_k8sha.models.workloads import inventory
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.nightly.baseline import ClusterBaseline
from pytest_k8sha.plugin.output.masking import mask_result
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.formats import exports, json_export
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.ownership.teams import select, team_names
from pytest_k8sha.results.problems import problems
from tests import rewording
from tests.canaries import set_ups
from tests.unit.core.safety.test_canaries import stand_in
from tests.unit.results.test_teams import model_of, outcome

API = ObjectRef("Deployment", "api", "pay", "apps/v1")
ETL = ObjectRef("Deployment", "etl", "lake", "apps/v1")
BUDGET = ObjectRef("PodDisruptionBudget", "api", "pay", "policy/v1")


def read_only_checks():
    """The read-only checks of the systems and of workloads, by id."""
    functions = [function for _, function in checks_by_id().values()]
    for module in pkgutil.walk_packages(workloads.__path__, f"{workloads.__name__}."):
        functions += filter(inspect.isfunction, vars(import_module(module.name)).values())
    return {spec.id: f for f in functions if (spec := spec_of(f)) and spec.impact is Impact.OBSERVE}


def failed_results(name, objects, checks):
    """Runs those checks that need only lists of objects."""
    cluster = stand_in(copy.deepcopy(objects))
    cluster.capabilities.known = {}
    values = {"cluster": cluster, "namespaces": [], "restore_plan": Plan()}
    values["request"] = SimpleNamespace(getfixturevalue=values.__getitem__)
    for check, function in checks.items():
        judge, parameters = Judge(), inspect.signature(function).parameters.keys()
        if not parameters <= {*values, "judge", "inventory"}:
            continue
        with suppress(K8shaError):
            if "inventory" in parameters:
                values["inventory"] = inventory.read(cluster)
            function(
                **{parameter: (values | {"judge": judge})[parameter] for parameter in parameters}
            )
        if findings := [finding.as_dict() for finding in judge.findings if finding.is_failed]:
            spec = spec_of(function).as_dict()
            yield {
                **spec,
                "check": check,
                "cluster": name,
                "verdict": "failed",
                "findings": findings,
            }


@pytest.fixture(scope="module")
def record(tmp_path_factory):
    """The failures of the mutants. Each set-up is a cluster, in which each namespace has a team of its own."""
    path = tmp_path_factory.mktemp("mutants") / "record.jsonl"
    checks, writer = read_only_checks(), hash_chain.Record(path)
    for name, (objects, ids) in set_ups().items():
        teams = {
            space: f"team-{space}" for obj in objects if (space := obj["metadata"].get("namespace"))
        }
        writer.append("cluster", {"name": name, "teams": teams})
        for result in failed_results(
            name, objects, {id_: checks[id_] for id_ in ids if id_ in checks}
        ):
            writer.append("result", result)
    writer.close()
    return hash_chain.read(path)


def test_each_failed_finding_of_a_bundled_check_has_an_object(record):
    results = rewording.results(record)
    assert (
        sorted(
            {r["check"] for r in results for finding in r["findings"] if "object" not in finding}
        )
        == []
    )


def test_problems_do_not_depend_on_the_wording_of_findings(record):
    assert len({result["check"] for result in rewording.results(record)}) > 80
    rewording.assert_independent_of_wording(record)


def test_the_verdicts_for_a_team_do_not_depend_on_the_wording_of_findings_with_an_owner(record):
    """A finding without an owner is withheld if its message names only other teams, so those are left out here."""
    record = copy.deepcopy(record)
    for result in rewording.results(record):
        result["findings"] = [f for f in result["findings"] if f["object"].get("namespace")]

    reworded = rewording.reworded(record)
    for team in team_names(merge([record]))[:4]:
        assert rewording.decisions(reworded, team) == rewording.decisions(record, team)


def test_a_missing_mesh_gateway_belongs_to_the_team_that_needs_it_in_any_wording(record):
    record = copy.deepcopy(record)
    record.lines[:] = [
        line
        for line in record.lines
        if line["kind"] != "result" or line["data"]["check"] == "FLT-CON-005"
    ]
    findings = [f for result in rewording.results(record) for f in result["findings"]]
    assert any("related" in finding for finding in findings)

    reworded = rewording.reworded(record)
    for team in team_names(merge([record])):
        assert rewording.decisions(reworded, team) == rewording.decisions(record, team)


def test_problems_depend_on_the_wording_of_findings_without_objects(record):
    """The positive control."""
    record = copy.deepcopy(record)
    for finding in (
        finding for result in rewording.results(record) for finding in result["findings"]
    ):
        finding.update(object=None, related=[])
    assert rewording.outline(rewording.reworded(record)) != rewording.outline(record)


def report_of(*findings, **fields):
    return model_of(outcome(*(finding.as_dict() for finding in findings), **fields))


@pytest.mark.parametrize(
    ("spec", "count"),
    [
        ({"minAvailable": 1}, 1),
        ({"minAvailable": 2}, 2),
        ({"minAvailable": "100%"}, 2),
        ({"maxUnavailable": 0}, 2),
    ],
)
def test_a_blocking_budget_is_a_problem_of_its_own_unless_a_second_replica_resolves_it(spec, count):
    metadata, labels = {"name": "api", "namespace": "pay"}, {"app": "api"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": []}}
    workload = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": metadata,
        "spec": {"template": template},
    }
    spec = {**spec, "selector": {"matchLabels": labels}}
    manifest = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": metadata,
        "spec": spec,
    }
    [budget] = budgets.satisfiable(Inventory(workloads=[Workload(workload)], budgets=[manifest]))
    results = [
        report_of(budget).results[0],
        report_of(Finding.failed(API, "", code="single-replica")).results[0],
    ]
    results[0].check, results[1].check = "AVL-PDB-002", "AVL-WRK-001"
    assert [problem.ref for problem in problems(ReportModel(results, [], [], []))] == [API] * count


@pytest.mark.parametrize(
    ("title", "cause"), [("{object} leaks", "leak"), ("no placeholder", "failed-app-cup-001")]
)
def test_the_causes_of_a_users_check_come_from_its_record(title, cause):
    causes = [Cause("leak", "exposed", title).as_dict()]
    model = report_of(Finding.failed(API, "", code="a"), causes=causes)
    model.results[0].check = "APP-CUP-001"
    [problem] = problems(model)
    assert problem.cause == cause


def test_a_bundled_check_in_a_copied_suite_keeps_its_causes():
    causes = bundled_checks()["AVL-PDB-001"].as_dict()["causes"]
    model = report_of(Finding.failed(API, "", code="missing-budget"), causes=causes)
    model.results[0].check = "AVL-PDB-001"
    assert [problem.cause for problem in problems(model)] == ["no-disruption-budget"]


def test_json_and_sarif_have_the_objects_and_the_location():
    model = report_of(
        Finding.failed(BUDGET, "wrong", code="a", related=[API], field="spec.minAvailable")
    )
    expected = {
        "object": BUDGET.as_dict(),
        "related": [API.as_dict()],
        "location": {"field": "spec.minAvailable"},
    }
    assert json_export.as_json(model)["problems"][0]["findings"][0].items() >= expected.items()
    assert (
        exports.as_sarif(model)["runs"][0]["results"][0]["properties"].items() >= expected.items()
    )


def test_the_random_part_of_an_object_is_not_in_the_id_of_its_problem():
    pods = [ObjectRef("Pod", f"api-7d9c5b8f4-{suffix}", "pay") for suffix in ("x2x2x", "q7q7q")]
    first, second = (problems(report_of(Finding.failed(pod, "wrong", code="a")))[0] for pod in pods)
    assert first.id == second.id


def test_a_baseline_keeps_objects_and_an_earlier_one_gets_them_from_its_text():
    (finding,) = offenders(
        report_of(Finding.failed(BUDGET, "wrong", code="a", related=[API], field="spec"))
    )
    (stored,) = ClusterBaseline.model_validate_json(
        ClusterBaseline(findings=[finding]).model_dump_json()
    ).findings
    assert stored.object_fields() == finding.object_fields()
    earlier = {
        key: value for key, value in asdict(finding).items() if key not in finding.object_fields()
    }
    (stored,) = ClusterBaseline.model_validate_json(json.dumps({"findings": [earlier]})).findings
    assert str(stored.object) == str(BUDGET)


def test_a_team_sees_no_object_of_another_team():
    node = ObjectRef("Node", "n1")
    model = report_of(
        Finding.failed("a job", "wrong", about=ETL, code="other"),
        Finding.failed(node, "wrong", related=[ETL], code="related-to-other"),
        Finding.failed(node, f"it runs {ETL}", code="names-other"),
        Finding.failed(API, "wrong", related=[ETL, BUDGET], code="own"),
        Finding.failed(node, "wrong", related=[ETL, API], code="both"),
        replace(Finding.passed(ETL), team="payments"),
    )
    filtered = select(model, ["payments"])
    assert [(f.code, f.related) for f in offenders(filtered)] == [
        ("own", (BUDGET,)),
        ("both", (API,)),
    ]
    text = json.dumps([json_export.as_json(filtered), exports.as_sarif(filtered)])
    assert [name for name in ("lake", "etl") if name in text] == []


def test_a_related_namespace_does_not_own_a_cluster_wide_finding():
    related = [ObjectRef.for_namespace("lake"), ObjectRef.for_name("east", "Cluster")]
    finding = Finding.failed(
        ObjectRef.for_name("anonymous user"), "wrong", related=related, code="a"
    )
    (shown,) = offenders(select(report_of(finding, suite="tenancy"), ["payments"]))
    assert (shown.team, shown.related) == ("platform", (related[1],))


def test_redaction_keeps_objects_and_masks_secrets_in_them():
    secret = ObjectRef("Secret", "db-password", "pay")
    data = {
        "findings": [
            Finding.failed(secret, "wrong", related=[secret], field="data.token").as_dict()
        ]
    }
    assert Redactor().redact(data) == data
    mask_result(data, lambda text: text.replace("db-password", "***"))
    assert "db-password" not in json.dumps(data)
