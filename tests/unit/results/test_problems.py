"""Findings are grouped into problems by object and root cause, and problems into a to-do list."""

from __future__ import annotations

import json
import os
import random
import re
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import pytest_k8sha
from pytest_k8sha import results as reports
from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.catalogue.declaration import Cause
from pytest_k8sha.core.catalogue.system_checks import built_in_ids
from pytest_k8sha.core.combined_fix import combine
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.registry import System, systems
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.text_subjects import parse_ref
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.merge import recorded_result
from pytest_k8sha.results.model import ReportModel, Result
from pytest_k8sha.results.problems import Consequence, cause_table, problems, todo_list
from pytest_k8sha.results.problems.titles import title

PACKAGE = Path(pytest_k8sha.__file__).parent
RECORDED = Path(__file__).parents[1] / "data" / "three-teams-findings.jsonl"
"""The failed results of a read-only run on a real control plane, with seven workloads of three teams."""
WEB = "Deployment shop/web"


def finding(subject: str, code: str = "", seen: str = "wrong", **fields: Any) -> dict[str, Any]:
    return {"subject": subject, "verdict": "failed", "seen": seen, "code": code, **fields}


def failed(check: str, *findings: dict[str, Any], **fields: Any) -> Result:
    data = {
        "check": check,
        "nodeid": f"test.py::{check}",
        "cluster": "prod",
        "severity": "high",
        "verdict": "failed",
    }
    return recorded_result(
        {**data, "findings": list(findings), **fields}, "2026-01-01T00:00:00Z", "run"
    )


def model_of(*results: Result) -> ReportModel:
    return ReportModel(list(results), [], [], [])


def recorded(*, without: str = "") -> ReportModel:
    lines = [json.loads(line) for line in RECORDED.read_text().splitlines()]
    for item in (item for line in lines for item in line["findings"]):
        item.pop(without, None)
    return model_of(*(recorded_result(line, "2026-01-01T00:00:00Z", "run") for line in lines))


def test_every_bundled_check_has_a_cause_and_every_row_a_check() -> None:
    """Each check has a row for any code, and each code of a row occurs in the source."""
    rows = cause_table.cause_table().rows
    assert {check for check, codes in rows.items() if "" in codes} == set(rows) == built_in_ids()
    source = "".join(path.read_text() for path in PACKAGE.rglob("*.py"))
    source = re.sub(r"(?s)\n    causes=\[.*?\],\n", "", source)
    kinds = {code.partition(":")[0] for codes in rows.values() for code in codes if code}
    assert [kind for kind in kinds if not re.search(f"[\"']{kind}[\"':]", source)] == []


def test_each_row_of_a_shared_cause_is_declared_by_its_check() -> None:
    declared = {
        (f"{s.id} {c.code}".strip(), c.name) for s in bundled_checks().values() for c in s.causes
    }
    causes = cause_table.cause_table().causes.values()
    assert {(row, cause.name) for cause in causes for row in cause.checks} == declared
    assert all(cause.checks for cause in causes)


@pytest.mark.parametrize(
    ("causes", "message"),
    [
        ([Cause("leak")], "there is no cause leak"),
        ([Cause("leak", "bad", "{object} leaks")], "'bad' is not one of broken"),
        (
            [
                Cause("leak", "loss", "{object} leaks"),
                Cause("leak", "loss", "{object} drips", code="a"),
            ],
            "only its name",
        ),
        (
            [Cause("leak", "loss", "{object} leaks"), Cause("drip", "loss", "{object} drips")],
            "already has a cause",
        ),
    ],
)
def test_an_invalid_cause_of_a_check_is_explained(causes: list[Cause], message: str) -> None:
    with pytest.raises(UsageError, match=message):
        cause_table.CauseTable().add_checks({"AVL-CUP-001": causes})


def test_three_teams_get_a_short_list_in_the_order_of_consequence() -> None:
    grouped = problems(recorded())
    entries = todo_list(grouped)
    assert (sum(len(problem.findings) for problem in grouped), len(entries)) == (124, 16)
    assert [entry.title for entry in entries[:7]] == [
        "Service analytics/dashboard selects no pods",
        "Namespaces analytics, payments and shop lack a default-deny NetworkPolicy",
        "ClusterRoleBinding analytics-admin lets a tenant act beyond its own namespaces or limits",
        "Namespaces analytics, payments and shop do not enforce the required Pod Security level and version",
        "payments/api blocks every node drain",
        "payments/redis and analytics/etl have a single replica",
        "shop/search has a single replica, so its budget blocks every node drain",
    ]
    assert all(entry.why and entry.problems[0].remedy for entry in entries)


def test_root_causes_absorb_their_symptoms() -> None:
    by_key = {(problem.object, problem.cause): problem for problem in problems(recorded())}
    redis = by_key["StatefulSet payments/redis", "single-replica"]
    assert redis.checks == ["AVL-WRK-001", "AVL-WRK-002", "AVL-PLC-002", "AVL-WRK-006"]
    assert redis.remedy == redis.findings[0].remedy
    search = by_key["Deployment shop/search", "single-replica"]
    assert search.title == "shop/search has a single replica, so its budget blocks every node drain"
    assert len(by_key["ClusterRoleBinding analytics-admin", "excess-permissions"].findings) == 28
    assert len(by_key["Namespace shop", "no-resource-quota"].findings) == 11
    assert by_key["Namespace shop", "no-default-deny"].checks == ["TEN-NET-015", "TEN-LIF-002"]


def test_a_record_without_codes_has_the_same_problems() -> None:
    def ids(model: ReportModel) -> dict[str, tuple[str, str]]:
        return {problem.id: (problem.object, problem.cause) for problem in problems(model)}

    assert ids(recorded(without="code")) == ids(recorded())


def test_a_budget_that_blocks_at_any_size_is_not_a_symptom_of_one_replica() -> None:
    seen = f"maxUnavailable: 0 of 1 replicas ({WEB}) allows 0 to be evicted; no drain can finish"
    budget = failed("AVL-PDB-002", finding("PodDisruptionBudget shop/b", "blocks-eviction", seen))
    grouped = problems(model_of(budget, failed("AVL-WRK-001", finding(WEB, "single-replica"))))
    assert [(problem.object, problem.cause) for problem in grouped] == [
        (WEB, "blocks-drain"),
        (WEB, "single-replica"),
    ]


def test_a_budget_of_several_workloads_stays_the_object() -> None:
    seen = f"minAvailable: 4 of 4 replicas ({WEB}, Deployment shop/api) allows 0 to be evicted"
    (problem,) = problems(
        model_of(
            failed("AVL-PDB-002", finding("PodDisruptionBudget shop/b", "blocks-eviction", seen))
        )
    )
    assert problem.title == "PodDisruptionBudget shop/b blocks every node drain"


def test_a_finding_without_a_binding_joins_the_only_binding_of_its_user() -> None:
    def granted(binding: str) -> dict[str, Any]:
        seen = f'RBAC: allowed by RoleBinding "{binding}/shop" of ClusterRole "edit" to User "ann"'
        return finding("developer (ann) in shop", f"access-allowed:{binding}", seen)

    read = failed("TEN-ACC-004", finding("developer (ann) in shop", "secrets-readable:list"))
    assert [p.object for p in problems(model_of(read, failed("TEN-ACC-001", granted("a"))))] == [
        "RoleBinding shop/a"
    ]
    ambiguous = problems(model_of(read, failed("TEN-ACC-001", granted("a"), granted("b"))))
    assert {p.object for p in ambiguous} == {
        "RoleBinding shop/a",
        "RoleBinding shop/b",
        "developer (ann)",
    }


def test_an_id_does_not_depend_on_wording_or_symptoms() -> None:
    (alone,) = problems(model_of(failed("AVL-WRK-001", finding(WEB, "single-replica"))))
    symptom = failed("AVL-PLC-002", finding(f"{WEB} without zone b", "no-replica-remains:zone"))
    (later,) = problems(
        model_of(symptom, failed("AVL-WRK-001", finding(WEB, "single-replica", "reworded")))
    )
    assert alone.id == later.id == "8e5463cb"


def test_unknown_checks_and_plain_tests_are_problems_too() -> None:
    unknown = failed(
        "APP-CUP-001", finding("cup 1", seen="it leaks"), finding("cup 2"), remedy="Glue it."
    )
    test, cups = todo_list(
        problems(model_of(unknown, failed("", nodeid="test_a.py::test_b", reason="assert 1 == 2")))
    )
    assert (test.title, test.consequence) == (
        "Test test_a.py::test_b fails: assert 1 == 2",
        Consequence.BROKEN,
    )
    assert (cups.title, cups.remedy) == ("cup 1 and cup 2 fail APP-CUP-001", "Glue it.")
    assert cups.problems[0].title == "cup 1: it leaks"


def test_omitted_findings_are_counted_and_never_accepted() -> None:
    result = failed("AVL-WRK-001", finding(WEB, "single-replica"), subjects={"failed": 6})
    result.findings = tuple(replace(item, accepted="until 2099") for item in result.findings)
    (entry,) = todo_list(problems(model_of(result)))
    assert entry.title == "shop/web has a single replica (the record omits 5 more findings)"
    result.subjects = {"failed": 1}
    assert todo_list(problems(model_of(result))) == []


@pytest.mark.parametrize(("later", "expected"), [("passed", 0), ("inconclusive", 1)])
def test_a_drill_is_a_problem_until_it_passes(tmp_path: Path, later: str, expected: int) -> None:
    record = hash_chain.Record(tmp_path / "record.jsonl")
    for drill, verdict in enumerate(["failed", later]):
        record.append("drill.start", {"drill": str(drill), "name": "zone-loss"})
        record.append(
            "drill.end", {"drill": str(drill), "verdict": verdict, "reason": "RTO missed"}
        )
    record.close()
    titles = [problem.title for problem in problems(reports.load([tmp_path / "record.jsonl"]))]
    assert titles == ["Drill zone-loss failed: RTO missed"] * expected


@pytest.mark.parametrize("seed", range(20))
def test_each_finding_is_in_exactly_one_problem_in_any_order(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311
    rows = [*cause_table.cause_table().rows.items(), ("APP-NEW-001", {"": None}), ("", {"": None})]
    subjects = [
        WEB,
        f"{WEB} container a",
        "shop: pods",
        "developer (ann) in shop",
        "tenant a",
        "cluster b",
        "",
        "{x|y}",
    ]
    results = []
    for check, codes in chance.sample(rows, 150):
        findings = [
            finding(chance.choice(subjects), chance.choice([*codes, "other:1"]), f"seen {number}")
            for number in range(chance.randrange(5))
        ]
        count = {"failed": len(findings) + chance.choice([0, 0, 3])}
        results.append(
            failed(check, *findings, cluster=chance.choice(["a", "b", ""]), subjects=count)
        )
    grouped = problems(model_of(*results))
    assert Counter(item for problem in grouped for item in problem.findings) == Counter(
        offenders(model_of(*results))
    )
    assert sum(len(p.findings) + p.omitted for p in grouped) == sum(
        result.failed_subjects for result in results
    )
    assert len({problem.id for problem in grouped}) == len(grouped)
    assert sum(len(entry.problems) for entry in todo_list(grouped)) == len(grouped)
    chance.shuffle(results)
    assert [problem.id for problem in problems(model_of(*results))] == [
        problem.id for problem in grouped
    ]


def test_ten_thousand_findings_are_grouped_in_linear_time() -> None:
    """One run on 2,000 workloads is compared with ten runs on 200, so the speed of the machine does not matter."""
    checks = {
        "AVL-WRK-001": "single-replica",
        "AVL-WRK-002": "too-few-replicas",
        "AVL-WRK-003": "missing-prestop",
    }
    checks |= {
        "AVL-WRK-004": "missing-resources:limits.memory",
        "AVL-PLC-002": "no-replica-remains:node",
    }
    names = [f"Deployment team-{number % 100}/app-{number}" for number in range(2000)]
    *small, large = (
        model_of(
            *(
                failed(check, *(finding(name, code) for name in names[:size]))
                for check, code in checks.items()
            )
        )
        for size in (*[200] * 10, 2000)
    )
    cause_table.cause_table()
    started = os.times().user
    for model in small:
        todo_list(problems(model))
    halfway = os.times().user
    entries = todo_list(problems(large))
    assert os.times().user - halfway < 4 * (halfway - started)
    assert [len(entry.problems) for entry in entries] == [100, 2000, 2000]
    assert sum(len(problem.parts) for problem in entries[0].problems) == 2000


def patch(body: Any, summary: str = "Patch it.", **fields: Any) -> Fix:
    return Fix(summary, (Change("patch", "apps/v1", "Deployment", "web", "shop", body, **fields),))


def test_a_problem_has_the_combined_fixes_of_its_cause_and_none_of_its_symptoms() -> None:
    fixes = [
        patch({"containers": [{"name": name, "x": 1}]}, f"Fix {name}.").as_dict() for name in "aba"
    ]
    findings = [
        finding(f"{WEB} container {n}", "missing-prestop", fix=fix) for n, fix in enumerate(fixes)
    ]
    (problem,) = problems(model_of(failed("AVL-WRK-003", *findings)))
    assert problem.fix == patch(
        {"containers": [{"name": "a", "x": 1}, {"name": "b", "x": 1}]}, "Fix a. Fix b."
    )
    symptom = failed(
        "AVL-WRK-002", finding(WEB, "too-few-replicas", fix=patch({"replicas": 3}).as_dict())
    )
    (problem,) = problems(model_of(symptom, failed("AVL-WRK-001", finding(WEB, "single-replica"))))
    assert problem.fix is None


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (patch({"replicas": 2}), patch({"replicas": 3})),
        (
            patch([{"op": "remove", "path": "/a/0"}], patch_type="json"),
            patch([{"op": "remove"}], patch_type="json"),
        ),
        (
            patch({"containers": [{"name": "a"}]}, patch_type="merge"),
            patch({"containers": []}, patch_type="merge"),
        ),
        (
            patch({"a": 1}),
            Fix("Delete it.", (Change("delete", "apps/v1", "Deployment", "web", "shop"),)),
        ),
    ],
)
def test_a_conflicting_fix_is_omitted(first: Fix, second: Fix) -> None:
    assert combine([first, second]) == first


def test_combined_changes_keep_their_order() -> None:
    limits, quota = (
        Change("create", "v1", kind, "a", "shop", {}) for kind in ("LimitRange", "ResourceQuota")
    )
    combined = combine([Fix("One.", (quota,)), Fix("Two.", (limits, quota))])
    assert combined
    assert combined.changes == (limits, quota)


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (["Ingress a/b", "Ingress a/c"], "Ingresses a/b and a/c are open"),
        (
            [f"NetworkPolicy a/{name}" for name in "bcde"],
            "NetworkPolicies a/b, a/c and 2 more are open",
        ),
        ([WEB, "Service a/b"], "shop/web and Service a/b are open"),
        (["{a|b}\x1b\n{object}"], "{a|b} {object} is open"),
    ],
)
def test_titles_list_objects_as_plain_text(objects: list[str], expected: str) -> None:
    assert title("{object} {is|are} open", [parse_ref(text) for text in objects]) == expected


VALID = 'consequence = "broken"\ntitle = "{object} leaks"\nchecks = ["AVL-CUP-001"]\n'


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"[deadbeef]\n{VALID}", "does not look like the id"),
        (f"[avl-wrk-001]\n{VALID}", "does not look like the id"),
        (f"[a]\n{VALID.replace('broken', 'bad')}", "'bad' is not one of broken, exposed"),
        (f"[a]\n{VALID.replace('{object}', 'it')}", "a.title"),
        (f"[a]\n{VALID}absorbs = ['b']", "there is no cause b"),
        (f"[a]\n{VALID}[b]\n{VALID}", "AVL-CUP-001 already has a cause"),
        ("[a", "not a valid file of causes"),
    ],
)
def test_an_invalid_file_of_causes_is_explained(tmp_path: Path, text: str, message: str) -> None:
    (tmp_path / "causes.toml").write_text(text)
    with pytest.raises(UsageError, match=message):
        cause_table.CauseTable().add(tmp_path / "causes.toml")


@pytest.mark.parametrize(
    ("name", "expected"), [("leak", "leak"), ("blocks-drain", "failed-avl-cup-001")]
)
def test_a_third_party_adds_causes_and_cannot_break_a_report(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
    name: str,
    expected: str,
) -> None:
    package = tmp_path / f"k8sha_cups_{len(name)}"
    package.mkdir()
    (package / "causes.toml").write_text(f"[{name}]\n{VALID}")
    monkeypatch.syspath_prepend(tmp_path)
    installed = (*systems(), System("Cups", package.name))
    monkeypatch.setattr(cause_table, "systems", lambda: installed)
    monkeypatch.setattr(cause_table, "has_third_party_systems", lambda: True)
    (problem,) = problems(model_of(failed("AVL-CUP-001", finding("Cup a/b"))))
    assert problem.cause == expected
    assert ("ignores the causes of the system Cups" in caplog.text) == (name != expected)


def test_a_general_title_ends_with_what_was_seen_of_each_object() -> None:
    first = finding("Ingress shop/a", seen="Service {x|y} does not exist")
    second = finding("Ingress shop/b", seen="port 81 does not exist")

    (entry,) = todo_list(problems(model_of(failed("AVL-SEL-002", first, second))))

    about_first, _, about_second = entry.title.partition("shop/b")
    assert first["seen"] in about_first
    assert second["seen"] in about_second
