"""The history never counts a problem as fixed without evidence, and shows missing nights as gaps."""

from __future__ import annotations

import json
import random
import weakref
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core import clock
from pytest_k8sha.nightly.history.build import build
from pytest_k8sha.nightly.history.nights import Sources
from tests.unit.history_sample import (
    BUDGET,
    CART,
    CODES,
    DB,
    IMAGE,
    REPLICAS,
    START,
    WEB,
    Data,
    checks,
    finding,
    night,
    quarter,
    result,
    write,
)  # fmt: skip

if TYPE_CHECKING:
    from collections.abc import Callable

    from pytest_k8sha.nightly.history.model import History

STORE = Path("k8sha-records")


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(clock, "wall", lambda: START + timedelta(days=10))


def history(folder: Path = STORE) -> History:
    sources = Sources()
    sources.add_path(folder)
    return build(sources)


def command(*arguments: str) -> dict[str, Any]:
    done = CliRunner().invoke(app, ["history", "--json", "--debug", *arguments])
    assert done.exit_code == 0, done.output
    return json.loads(done.stdout)


def budget(*findings: Data, **fields: Any) -> list[Data]:
    """All checks pass, except for this result of the budget check."""
    return [item for item in checks() if item["check"] != BUDGET] + [
        result(BUDGET, *findings, **fields)
    ]


def damaged(store: Path, day: int) -> None:
    path = night(store, day, checks({IMAGE: [DB]}))
    path.write_text(path.read_text().replace("unpinned-image", "unpinned-imagE"))


def truncated(store: Path, day: int) -> None:
    path = night(store, day, checks())
    path.write_bytes(path.read_bytes()[:-20])


def not_a_record(store: Path, day: int) -> None:
    night(store, day, checks(), name="other", uid="uid-other")
    (store / "nights" / f"n{day}" / "record-prod.jsonl").write_text("nonsense\n")


def single_replica(*budgets: Data) -> list[Data]:
    return [
        checks({REPLICAS: [WEB]})[0],
        result(BUDGET, finding(CART), finding(DB), *budgets),
        checks()[2],
    ]


OTHER = finding(CART, "failed", CODES[BUDGET])
STOPPED = result(
    REPLICAS, finding(WEB, "not evaluated", seen="it is scaled to 0"), finding(CART), finding(DB)
)
BLIND: dict[str, tuple[Callable[[Path, int], object], str]] = {
    "not run": (lambda s, d: night(s, d, checks()[:1]), "did not run"),
    "not evaluated": (lambda s, d: night(s, d, budget()), "was not evaluated"),
    "inconclusive": (lambda s, d: night(s, d, budget(finding("positive control", "inconclusive"))), "was inconclusive"),
    "failed control": (
        lambda s, d: night(s, d, budget(OTHER, finding("positive control", "inconclusive"))), "did not finish",
    ),
    "subject inconclusive": (lambda s, d: night(s, d, budget(OTHER, finding(WEB, "inconclusive"))), "skipped it"),
    "subject skipped": (lambda s, d: night(s, d, budget(finding(CART), finding(WEB, "not evaluated"))), "skipped it"),
    "unfinished": (lambda s, d: night(s, d, budget(OTHER, unfinished="timeout")), "did not finish"),
    "no subject": (lambda s, d: night(s, d, budget(verdict="failed")), "without naming a subject"),
    "findings dropped": (lambda s, d: night(s, d, budget(OTHER, subjects={"failed": 2001})), "does not have all"),
    "skips dropped": (
        lambda s, d: night(s, d, budget(finding(CART), subjects={"passed": 1, "not evaluated": 2001})),
        "does not have all",
    ),
    "cluster lost": (lambda s, d: night(s, d, [], uid="", problem="no answer", unjudged=3), "could not be checked"),
    "cluster replaced": (lambda s, d: night(s, d, checks(), uid=f"uid-new-{d}"), "was replaced"),
    "cluster unidentified": (lambda s, d: night(s, d, checks(), uid=""), "does not identify"),
    "other namespace": (
        lambda s, d: night(s, d, checks(workloads=[DB]), run={"namespaces": ["payments"]}), "was not selected",
    ),
    "other team": (
        lambda s, d: night(s, d, [{**r, "left_out": 1} for r in checks(workloads=[DB])], run={"teams": ["pay"]}),
        "was not selected",
    ),
    "crashed": (lambda s, d: night(s, d, checks(), end=False), "did not finish"),
    "truncated": (truncated, "truncated"),
    "damaged": (damaged, "no intact record"),
    "not a record": (not_a_record, "no intact record"),
    "scaled to 0": (lambda s, d: night(s, d, [STOPPED, *checks(workloads=[CART, DB])[1:]]), "scaled to 0"),
    "one replica, skipped": (lambda s, d: night(s, d, single_replica(finding(WEB, "not evaluated"))), "hidden by"),
    "one replica, omitted": (lambda s, d: night(s, d, single_replica()), "hidden by"),
}  # fmt: skip
"""Nights that lack the budget finding of `WEB`, although it was not fixed, and the reason that the history gives."""


@pytest.mark.parametrize("name", BLIND)
def test_a_problem_that_cannot_be_evaluated_stays_open_and_says_why(name: str) -> None:
    """Also on the night after. It is fixed only by a night that evaluates it, and its duration includes the wait."""
    write_night, reason = BLIND[name]
    night(STORE, 0, checks())
    night(STORE, 1, checks({BUDGET: [WEB]}))
    (identifier,) = (case.id for case in history().open)
    for day in (2, 3):
        write_night(STORE, day)
        (case,) = (case for case in history().open if case.id == identifier)
        assert (case.state in {"not evaluated", "absorbed"}, case.severity) == (True, "high")
        assert reason in case.reason
    night(STORE, 4, checks())
    (case,) = (case for case in history().closed if case.id == identifier)
    assert (case.state, case.dated, case.closed and case.closed - case.since) == (
        "fixed",
        True,
        timedelta(days=3),
    )


@pytest.mark.parametrize("seed", range(40))
def test_a_problem_is_fixed_exactly_when_a_night_shows_it(seed: int, tmp_path: Path) -> None:
    """In any sequence of failing, repaired, missing and blind nights, the problem is open from a night that finds it
    until one that evaluates its repair."""
    rng, expected, is_open, fixes = random.Random(seed), {}, False, []  # noqa: S311
    for day in range(14):
        kind = (
            rng.choice(["failing", "failing", "repaired", "missing", "blind", "blind", "blind"])
            if day
            else "failing"
        )
        if kind == "blind":
            BLIND[rng.choice(list(BLIND))][0](tmp_path, day)
        elif kind != "missing":
            others = {IMAGE: rng.sample([WEB, CART, DB], rng.randrange(3))}
            night(tmp_path, day, checks({BUDGET: [WEB] if kind == "failing" else [], **others}))
            fixes += [day] if is_open and kind == "repaired" else []
            is_open = kind == "failing"
        expected[day] = is_open
    night(tmp_path / "first" / "x", 0, checks({BUDGET: [WEB]}))
    (identifier,) = (case.id for case in history(tmp_path / "first").open)
    outcome = history(tmp_path / "nights")
    closed = [case for case in outcome.closed if case.id == identifier]
    assert sorted((case.closed - START).days for case in closed if case.closed) == fixes
    assert any(case.id == identifier for case in outcome.open) == is_open
    for point in outcome.nights:
        assert point.total(severity="high") >= expected[(point.time - START).days]


def test_a_check_that_now_fails_for_another_cause_has_fixed_nothing() -> None:
    night(STORE, 0, checks({BUDGET: [WEB]}))
    (identifier,) = (case.id for case in history().open)
    night(STORE, 1, budget(finding(WEB, "failed", "another-cause")))
    outcome = history()
    assert outcome.closed == []
    assert [case.state for case in outcome.open if case.id == identifier] in (
        ["worse"],
        ["absorbed"],
    )


def test_a_system_namespace_is_not_fixed_by_a_run_that_leaves_it_out() -> None:
    dns = "Deployment kube-system/dns"
    night(STORE, 0, checks({BUDGET: [dns]}, [dns]), run={"namespaces": ["kube-system"]})
    night(STORE, 1, checks())
    assert [(case.state, case.reason) for case in history().open] == [
        ("not evaluated", "its namespace or team was not selected")
    ]


def test_a_problem_that_grows_is_worse_and_one_that_shrinks_is_not() -> None:
    def probes(day: int, missing: str) -> list[str]:
        night(
            STORE,
            day,
            [
                result(
                    "AVL-PRB-001",
                    finding(f"{WEB} container web", "failed", f"missing-probe:{missing}"),
                )
            ],
        )
        assert not history().closed
        return [case.state for case in history().open]

    assert probes(0, "readinessProbe") == ["open"]
    assert (
        probes(1, "livenessProbe,readinessProbe")
        == probes(2, "livenessProbe,readinessProbe")
        == ["worse"]
    )
    assert probes(3, "readinessProbe") == ["open"]


def test_only_fixes_with_a_known_start_are_timed() -> None:
    """Not those of the first night, of a check's first evaluation, or of a deleted workload."""
    night(STORE, 0, checks({BUDGET: [WEB]})[:2])
    night(STORE, 1, checks({BUDGET: [WEB, CART, DB], IMAGE: [WEB]}))
    night(STORE, 5, checks(workloads=[WEB, CART]))
    data = command()
    assert sorted(case["state"] for case in data["closed"]) == [
        "deleted",
        "fixed",
        "fixed",
        "fixed",
    ]
    times = data["time_to_fix"]
    assert (times["cases"], times["median_days"], times["p90_days"], times["unknown_start"]) == (
        1,
        4,
        None,
        2,
    )


def test_a_night_without_data_is_a_gap_and_not_zero() -> None:
    night(STORE, 0, checks({BUDGET: [WEB]}))
    BLIND["cluster lost"][0](STORE, 3)
    damaged(STORE, 4)
    night(STORE, 5, checks())
    data = command()
    assert [(n["open"], n["days"]) for n in data["nights"]] == [
        (1, 1),
        (None, 2),
        (None, 1),
        (None, 1),
        (0, 1),
        (None, 4),
    ]
    assert "n4/record-prod.jsonl is damaged" in data["notes"][0]
    page = Path(data["page"]).read_text()
    assert "8 nights without data" in page
    assert "The latest data is from 2026-03-06" in page
    assert page.count(": no data</title>") == 4


def test_filters_follow_the_latest_owner() -> None:
    """A change of owner is no fix, and nights from before the records had teams count for today's team."""
    for day, team in enumerate(["", "blue", "green"]):
        night(
            STORE,
            day,
            budget(
                finding(WEB, "failed", "missing-budget", team=team),
                finding(DB, "failed", "missing-budget"),
            ),
        )
    for option in ("--team=green", "--namespace=shop"):
        data = command(option)
        assert ([n["open"] for n in data["nights"][:3]], data["closed"]) == ([1, 1, 1], [])
        assert ([case["object"] for case in data["open"]], data["filter"]["hidden_problems"]) == (
            [WEB],
            1,
        )
        assert "payments" not in Path(data["page"]).read_text()
    refused = CliRunner().invoke(app, ["history", "--team=gren"])
    assert (refused.exit_code, "green" in refused.stderr) == (2, True)
    assert CliRunner().invoke(app, ["history", "--team="]).exit_code == 2


def test_exceptions_that_expire_are_listed_and_accepting_fixes_nothing() -> None:
    night(STORE, 9, checks({BUDGET: [WEB, CART, DB]}))
    rule = {
        "check": BUDGET,
        "cluster": "prod",
        "code": "missing-budget",
        "reason": "later",
        "owner": "Ada",
    }
    dates = {WEB: "2026-03-14", CART: "2026-03-10", DB: "2027-01-01"}
    rules = [{**rule, "subject": subject, "until": until} for subject, until in dates.items()]
    Path("exceptions.yaml").write_text(json.dumps({"exceptions": rules}))
    data = command()
    assert [
        (e["subject"], e["days_left"], len(e["problems"])) for e in data["expiring_exceptions"]
    ] == [
        (CART, -1, 1),
        (WEB, 3, 1),
    ]
    assert {case["object"]: case["accepted_until"] for case in data["open"]} == {
        **dates,
        CART: None,
    }
    assert [e["subject"] for e in command("--expires-within=2")["expiring_exceptions"]] == [CART]
    assert command("--namespace=payments")["expiring_exceptions"] == []


def test_plain_folders_are_read_by_time() -> None:
    """Each archived run counts alone, the clusters of one folder count together, and a copy counts once."""
    write(Path("out/earlier/record-b.jsonl"), 0, checks({BUDGET: [WEB]}))
    write(Path("out/earlier/record-a.jsonl"), 0.1, checks({BUDGET: [WEB, CART]}))
    write(Path("out/record-prod.jsonl"), 1, checks({BUDGET: [CART]}))
    write(Path("out/record-west.jsonl"), 1.01, checks({BUDGET: [DB]}), name="west", uid="uid-2")
    write(Path("copy/record.jsonl"), 0, checks({BUDGET: [WEB]}))
    assert [(n["open"], n["new"], n["fixed"]) for n in command("out", "copy")["nights"][:-1]] == [
        (1, 0, 0),
        (2, 1, 0),
        (2, 0, 1),
    ]


def test_a_trial_or_another_store_does_not_blind_a_night() -> None:
    night(STORE, 9, checks({BUDGET: [WEB]}))
    night(Path("west"), 9.1, checks(), name="west", uid="uid-2")
    write(
        Path("k8sha-trials/record.jsonl"),
        9.2,
        [result("AVL-SRV-003", finding(WEB), impact="disrupt")],
    )
    data = command(str(STORE), "west", "k8sha-trials")
    assert ([n["open"] for n in data["nights"]], [case["state"] for case in data["open"]]) == (
        [1, 1],
        ["open"],
    )


@pytest.mark.parametrize("location", ["absent", ".", "ftp://host/x"])
def test_a_location_without_records_is_a_usage_error(location: str) -> None:
    done = CliRunner().invoke(app, ["history", location])
    assert (done.exit_code, "remedy" in done.stderr) == (2, True)


def test_text_from_a_cluster_stays_text() -> None:
    hostile = "<script>x</script>\x1b[2J\n::error::x"
    night(STORE, 8, checks(), name="<b>")
    night(
        STORE,
        9,
        [result("APP-OWN-001", finding(f"{WEB}{hostile}", "failed", team=hostile, seen=hostile))],
        name="<b>",
    )
    done = CliRunner().invoke(app, ["history"])
    page = Path("k8sha-history/history.html").read_text()
    assert "&lt;script&gt;" in page
    assert ("<script" in page, "on <b>" in page) == (False, False)
    assert ("<script>" in done.stdout, "\x1b" in done.stdout, "\n::error" in done.stdout) == (
        True,
        False,
        False,
    )


def test_only_the_current_night_is_in_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    quarter(STORE, nights=12, findings=20)
    sources, loaded, alive = Sources(), list[weakref.ref[Any]](), list[int]()
    sources.add_path(STORE)
    load = sources._load

    def watched(files: Any) -> Any:
        alive.append(sum(reference() is not None for reference in loaded))
        model = load(files)
        loaded.append(weakref.ref(model.results[1]))
        return model

    monkeypatch.setattr(sources, "_load", watched)
    assert not any(case.findings for case in build(sources).closed)
    assert (len(alive), max(alive)) == (10, 1)
