"""The result in the terminal fits one screen, and loses nothing that matters."""

from __future__ import annotations

import random
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from rich.cells import chop_cells

from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.results.exceptions import Rule, apply
from pytest_k8sha.results.fixes.fix_plan import Target
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.problems import problems
from pytest_k8sha.results.run_view import Teardown
from pytest_k8sha.results.terminal.overview import Overview, arguments_for
from tests.unit.cli.test_problem_commands import CAUSE, failure, finding, scale
from tests.unit.results.test_exceptions import RULE
from tests.unit.results.test_findings import model_of
from tests.unit.results.test_model import record_of, result

FORBIDDEN = 'User "ann" cannot list resource "nodes"'
SMALLEST_LIMIT = 38
"""What `k8sha run` leaves for the result."""


def text_of(rng: random.Random) -> str:
    pieces = ["a", "pod", "x" * 150, "節点" * 20, "\n", "\x1b[31m", "\t", "::error::", "##[group]"]
    return "t " + " ".join(rng.choices(pieces, k=rng.choice([1, 5, 60])))


def random_model(rng: random.Random) -> ReportModel:
    clusters = [f"c{n}" + "x" * rng.choice([0, 60]) for n in range(rng.choice([1, 3, 30]))]
    results: list[dict[str, Any]] = []
    for number in range(rng.choice([1, 8, 40])):
        name = "n" * rng.choice([3, 100, 400])
        fix = rng.choice([None, scale("shop", name), scale("shop", name, text_of(rng))])
        fix = replace(fix, summary=text_of(rng)) if fix else None
        subject, code = (
            f"Deployment shop/{name}{number}",
            rng.choice([f"cause-{number}", "shared", text_of(rng)]),
        )
        findings = finding(subject, code, fix, seen=text_of(rng), remedy=text_of(rng))
        results.append(failure(f"APP-BAD-{number:03}", findings, cluster=rng.choice(clusters)))
    for number in range(rng.choice([2, 20])):
        results.append(
            result("inconclusive", f"APP-INC-{number:03}", clusters[0], reason=text_of(rng))
        )
        results.append(
            result("inconclusive", f"APP-RGT-{number:03}", clusters[0], reason=FORBIDDEN)
        )
        results.append(
            result("not evaluated", "", clusters[0], nodeid=f"t.py::t{number}", reason=text_of(rng))
        )
    lost = {"name": "lost", "problem": text_of(rng), "unjudged": 9}
    model = merge(
        [record_of(*results, cluster_entry=lost, **dict.fromkeys(clusters, f"uid-{rng.random()}"))]
    )
    model.teardowns = [Teardown(text_of(rng), "c0", text_of(rng), text_of(rng), "r1")] * rng.choice(
        [1, 50]
    )
    model.notes = [text_of(rng)] * rng.choice([1, 50])
    model.digests = [replace(model.digests[0], verified=False, problems=("line 2",))] * rng.choice(
        [1, 50]
    )
    model.runs[0].interrupted = True
    return model


@pytest.mark.parametrize("seed", range(40))
def test_any_result_fits_and_keeps_what_matters(seed: int) -> None:
    """Rich measures the rows, independently of the code under test."""
    rng = random.Random(seed)  # noqa: S311 - test data
    model, earlier = random_model(rng), random_model(rng)
    exceptions = apply(
        model, [Rule.model_validate({**RULE, "subject": text_of(rng)})] * 30, "exceptions.yaml"
    )
    arguments = arguments_for([Path("r" * rng.choice([1, 85, 200]))])
    closing = [
        f"exit code 1: {text_of(rng)}",
        "the clusters are kept",
        f"report: /{'p' * 150}/index.html",
    ]
    limit = rng.choice([SMALLEST_LIMIT, 45])
    lines = Overview(model, earlier, exceptions, arguments, closing).lines(limit)
    assert sum(len(chop_cells(line, 100)) or 1 for line in lines) <= limit
    assert not [line for line in lines if set(line) & set("\n\t\x1b") or "##[" in line]
    assert not [line for line in lines if line.lstrip().startswith("::error::")]
    starts = [
        " 1. ",
        "warning: ",
        "could not use lost",
        "missing permission: ",
        "inconclusive: ",
        "not evaluated: ",
    ]
    starts += [
        "left behind: ",
        "since the earlier run: ",
        "the earlier record was changed",
        "exceptions.yaml: ",
    ]
    assert any("exit code 1: " in line for line in lines)
    assert lines[-1].endswith(closing[-1])
    assert [start for start in starts if not any(line.startswith(start) for line in lines)] == []
    assert sum("k8sha findings --not-evaluated" in line for line in lines) == 1
    fixes = [(problem.cluster, problem.fix) for problem in problems(model) if problem.fix]
    commands = {Target.of(model, cluster).command(fix.changes[0]) for cluster, fix in fixes}
    assert {line.strip() for line in lines if "kubectl" in line} <= commands


def shown(fix: Fix | None) -> str:
    model = model_of(
        failure("APP-REP-001", finding("Deployment shop/web", "lonely", fix)), east="uid"
    )
    model.clusters[0].facts["context"] = "prod"
    return "\n".join(Overview(model).lines())


def test_a_short_command_is_printed_for_its_cluster() -> None:
    text = shown(scale("shop", "web"))
    assert (
        "fix on east: Run two replicas.\n    kubectl --context=prod -n shop patch deployment"
        in text
    )
    assert """-p '{"spec":{"replicas":2}}'\n""" in text
    create = Fix(
        "Create it.", (Change("create", "v1", "ConfigMap", "a", "shop", {"data": "kubectl x"}),)
    )
    assert """'{"data":"kubectl x"}' | kubectl --context=prod create -f -""" in shown(create)


def test_a_long_command_and_one_that_would_be_reverted_are_only_referred_to() -> None:
    for fix, expected in (
        (scale("shop", "w" * 250), "ask the owner"),
        (scale("shop", "web", "Flux"), "Flux manages"),
    ):
        text = shown(fix)
        assert ("kubectl" in text, expected in text, f"k8sha fix {CAUSE}" in text) == (
            False,
            True,
            True,
        )
    assert "k8sha fix" not in shown(None)


def test_a_reason_for_not_evaluated_is_shown_only_where_a_verdict_is_expected() -> None:
    skipped = result("not evaluated", "APP-GPU-001", reason="needs a GPU")
    assert "needs a GPU" in "\n".join(Overview(model_of(skipped)).lines())
    model = model_of(skipped, result("passed"))
    assert Overview(model).lines()[-1].startswith("not checked: 1 check; ")
    assert "needs a GPU" not in "\n".join(Overview(model).lines())
    assert "needs a GPU" in "\n".join(Overview(model).details())
    model.runs[0].selected_tests = ("APP-GPU-001",)
    assert "not evaluated: APP-GPU-001: needs a GPU" in Overview(model).lines()


def test_the_outages_of_a_passed_trial_are_shown_with_their_bounds_longest_first() -> None:
    measures = {
        "members": {"value": 4.25, "unit": "s", "lo": 3.0, "hi": 4.25, "outage": True},
        "pool": {"value": 12.0, "unit": "s", "lo": 9.5, "hi": 12.0, "outage": True},
        "setup": {"value": 99.0, "unit": "s"},
    }
    overview = Overview(model_of({**result("passed", "AVL-DBS-002"), "measures": measures}))
    for lines in (overview.lines(), overview.details()):
        shown_outages = [line.strip() for line in lines if " s: " in line]
        assert shown_outages == [
            "9.5 to 12.0 s: AVL-DBS-002 pool",
            "3.0 to 4.2 s: AVL-DBS-002 members",
        ]
