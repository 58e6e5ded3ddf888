"""The list has only problems, each with a fix, and the four lines below it say what is missing."""

from __future__ import annotations

import re
from dataclasses import replace
from types import SimpleNamespace

import pytest

from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.plugin.collection.requirements import unfit_for
from pytest_k8sha.results.exceptions import Rule, apply
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.model import RehearsedPatch
from pytest_k8sha.results.not_checked import prerequisites
from pytest_k8sha.results.problems import problems
from pytest_k8sha.results.problems.problem_headline import problem_headline
from pytest_k8sha.results.terminal.overview import Overview
from tests.unit.cli.test_problem_commands import failure, finding, scale
from tests.unit.results.test_exceptions import RULE, TODAY
from tests.unit.results.test_findings import model_of
from tests.unit.results.test_model import result

NEEDS = {
    "needs-write-access": 148,
    "needs-clusters": 34,
    "needs-restore-plan": 18,
    "other": 23,
    "not-requested": 11,
}


def suggestion():
    tip = {**finding("Deployment shop/tidy", "untidy", None), "suggestion": True}
    return failure("APP-TIP-001", tip)


def ordinary_check():
    """Fourteen problems with patches, a suggestion, an inconclusive check, and checks that did not run."""
    results = [suggestion()]
    for number in range(14):
        name = f"web{number}"
        broken = finding(f"Deployment shop/{name}", "down", scale("shop", name))
        results.append(failure(f"APP-OUT-{number:03}", broken))
    for code, count in NEEDS.items():
        results += [result("not evaluated", f"{code}-{n}", reason_code=code) for n in range(count)]
    results.append(result("inconclusive", "APP-UNK-001", reason_code="findings", unfinished=""))
    return model_of(*results, east="uid")


def numbered(lines):
    return [line for line in lines if re.match(r"[ 1]\d\. ", line)]


@pytest.mark.parametrize("folder", ["k8sha-out", "/tmp/runs/well-run"])  # noqa: S108 - only printed
@pytest.mark.parametrize(
    "outcome",
    ["exit code 1: problems were found", "exit code 1 with --fail-on problems: 14 problems"],
)
def test_the_footer_has_four_whole_lines(folder, outcome):
    model = ordinary_check()
    verdicts = [Verdict.PASSED, Verdict.PASSED, Verdict.INCONCLUSIVE, Verdict.FAILED] * 4
    for problem, verdict in zip(problems(model), verdicts, strict=False):
        model.patches[model.results[0].run, problem.id] = RehearsedPatch(verdict, "it was tried")

    arguments = "" if folder == "k8sha-out" else f" --record={folder}"
    closing = [outcome, f"report: {folder}/index.html"]
    overview = Overview(model, arguments=arguments, closing=closing)
    footer = overview.footer_lines()
    text = "\n".join(footer)

    assert len(footer) <= 4, text
    assert max(map(len, footer)) <= 100, text
    assert "…" not in text
    expected = [
        "4 more problems",
        "1 suggestion",
        "148 checks need write access, 34 a second cluster, 18 a restore plan (and 34 more)",
        "3 withheld",
        *closing,
    ]
    assert [part for part in expected if part not in text] == [], text

    (line,) = [line for line in overview.all_lines() if "inconclusive" in line]
    assert line.endswith(f"k8sha findings --not-evaluated{arguments}")


def test_each_of_the_ten_entries_has_a_fix_in_words_before_the_rehearsal():
    overview = Overview(ordinary_check(), show_commands=False)
    lines = overview.list_lines()

    assert "14 problems" in lines[0]
    assert len(numbered(lines)) == sum(line.startswith("    fix") for line in lines) == 10
    assert sum("k8sha fix " in line for line in lines) == 10
    assert not [line for line in lines if "kubectl" in line or "tidy" in line]
    assert overview.all_lines() == lines + overview.footer_lines()


def test_a_suggestion_is_listed_only_on_request():
    model = model_of(suggestion(), east="uid")
    assert numbered(Overview(model).all_lines()) == []
    assert len(numbered(Overview(model).details())) == 1

    model.runs[0].argv = ("/suites/t.py::APP-TIP-001",)
    lines = Overview(model).all_lines()
    assert lines[lines.index(*numbered(lines)) - 1] == "SUGGESTIONS"


def test_a_run_with_only_suggestions_does_not_hide_that_it_is_incomplete():
    model = model_of(suggestion(), east="uid")
    assert problem_headline(model, problems(model)).tone is Verdict.NOT_EVALUATED

    model.runs[0].interrupted = True
    assert problem_headline(model, problems(model)).tone is Verdict.INCONCLUSIVE

    model.digests = [replace(model.digests[0], verified=False, problems=("line 2",))]
    assert "No problems" not in problem_headline(model, problems(model)).text


def test_accepted_failures_are_not_called_nothing():
    broken = failure("APP-OUT-001", finding("Deployment shop/web", "down", None))
    model = model_of(broken, result("inconclusive", "APP-UNK-001"), east="uid")
    rule = Rule.model_validate(
        {**RULE, "check": "APP-OUT-001", "subject": "Deployment shop/web", "cause": "it is wrong"}
    )
    apply(model, [rule], "exceptions.yaml", TODAY)

    assert model.totals.accepted == 1
    assert "accepted" in Overview(model).all_lines()[0]


def test_a_long_user_name_does_not_push_out_the_permission():
    reason = f'User "system:serviceaccount:{"x" * 300}" cannot list resource "nodes"'
    model = model_of(result("inconclusive", "APP-NOD-001", reason=reason), east="uid")
    for limit in (45, 4):
        assert any("list nodes" in line for line in Overview(model).lines(limit))


def test_an_earlier_record_tells_write_access_from_the_impact():
    model = model_of(
        result("not evaluated", "APP-FLT-001", impact="disrupt"),
        result("not evaluated", "APP-GPU-001", impact="observe"),
    )
    assert prerequisites.summary(model) == "2 checks"

    model.runs[0].argv = ("--k8sha-impact=observe",)
    assert prerequisites.summary(model) == "1 check needs write access (and 1 more)"


@pytest.mark.parametrize(
    ("clusters", "impact", "limit", "code"),
    [
        (2, Impact.OBSERVE, Impact.OBSERVE, ReasonCode.NEEDS_CLUSTERS),
        (1, Impact.EXERCISE, Impact.OBSERVE, ReasonCode.NEEDS_WRITE_ACCESS),
        (1, Impact.DISRUPT, Impact.OBSERVE, ReasonCode.NEEDS_WRITE_ACCESS),
        (1, Impact.DISRUPT, Impact.EXERCISE, ReasonCode.NEEDS_DISRUPTION),
    ],
)
def test_a_missing_prerequisite_has_a_code_and_faults_have_a_warning(clusters, impact, limit, code):
    session = SimpleNamespace(
        names=["east"],
        options=SimpleNamespace(impact=limit),
        config=SimpleNamespace(getoption=lambda _name, default: default),
    )
    error = unfit_for(session, SimpleNamespace(clusters=clusters, impact=impact))

    assert ReasonCode.of(Verdict.NOT_EVALUATED, [], error) is code
    assert ("production" in str(error)) == (impact is Impact.DISRUPT)


def test_the_page_opens_with_ten_entries_and_folds_the_rest():
    page = render(ordinary_check()).partition("<main")[2]
    top, _, rest = page.partition('id="more-problems"')
    further, _, suggestions = rest.partition('id="suggestions"')

    counts = [part.count('<details class="entry"') for part in (top, further, suggestions)]
    assert counts == [10, 4, 1]


@pytest.mark.parametrize("others", [1, 14])
def test_a_missing_backup_tool_is_shown_once_however_many_problems_come_first(others):
    down = finding("Deployment shop/web", "down", None)
    results = [failure("AVL-RUN-001", down)]
    results += [failure(f"TEN-OWN-{number:03}", down) for number in range(others)]
    results.append(failure("RST-COV-001", finding("Cluster east", "no-backup-tool", None)))

    text = "\n".join(Overview(model_of(*results, east="uid")).all_lines())
    assert text.count("[no-backup-tool]") == 1
