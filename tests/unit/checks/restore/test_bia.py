"""Plans, BIA files, tiers and the figures over time."""

from __future__ import annotations

import re
from math import inf, isclose
from pathlib import Path

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st
from jsonschema import Draft202012Validator

from pytest_k8sha.checks.restore import bia as restore_bia
from pytest_k8sha.cli import schema
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import FileProblems, Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.plan_file import duration
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups import plan, reliability
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import in_time
from pytest_k8sha.models.impact_analysis import bia
from pytest_k8sha.systems.etcd import restore_checks as etcd
from pytest_k8sha.systems.velero import trial_restore as velero_restore

ROOT = Path(__file__).parents[4]


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("90s", 90), ("15m", 900), ("15 min", 900), ("1h30m", 5400), ("30d", 2592000), (7, 7)],
)
def test_durations(text: str | int, seconds: float) -> None:
    """Texts with units are seconds; a number is seconds already."""
    assert duration(text) == seconds


@pytest.mark.parametrize("text", ["", "soon", "15", "1h and more", "-5m"])
def test_what_is_no_duration_is_refused(text: str) -> None:
    """A number in a text has no unit, and what is left over is a mistake."""
    with pytest.raises(ValueError, match="is not a duration"):
        duration(text)


def test_every_mistake_of_a_plan_is_reported(tmp_path: Path) -> None:
    """With line and field, before any cluster is touched: unknown keys, values, files that are not there."""
    path = tmp_path / "plan.yaml"
    path.write_text(
        "etcd: {snapshott: x, max_age: soon}\n"
        "objectStores:\n- {name: a}\n- {name: b, bucket: c, folder: d}\n"
        "records: x\n"
    )
    with pytest.raises(FileProblems) as raised:
        plan.load(path)
    assert {p.field for p in raised.value.problems} == {
        "etcd.snapshott",
        "etcd.max_age",
        "objectStores.0",
        "objectStores.1",
        "records",
    }
    path.write_text("bia: gone.yaml\nrecords: [gone.jsonl]\n")
    with pytest.raises(FileProblems) as raised:
        plan.load(path)
    assert [p.field for p in raised.value.problems] == ["bia", "records.0"]


def test_a_claim_is_not_compared_with_itself(tmp_path: Path) -> None:
    """It holds what it holds, whatever was lost: the plan is refused, and says what to name instead."""
    path = tmp_path / "plan.yaml"
    path.write_text("volumes: [{namespace: shop, claim: data, restored: data}]\n")
    with pytest.raises(
        FileProblems, match=r"'data' is the claim itself.*another claim of the namespace"
    ) as raised:
        plan.load(path)
    assert [p.field for p in raised.value.problems] == ["volumes.0"]
    path.write_text(
        "volumes: [{namespace: shop, claim: data, restored: old}, {namespace: shop, claim: data}]\n"
    )
    assert [one.restored for one in plan.load(path).volumes] == ["old", ""]


def test_paths_count_from_the_plan(tmp_path: Path) -> None:
    """Relative paths are the plan's neighbours."""
    (tmp_path / "snapshot.db").touch()
    (tmp_path / "plan.yaml").write_text("etcd: {snapshot: snapshot.db}\nmanifests: {max_age: 2h}\n")
    found = plan.load(tmp_path / "plan.yaml")
    assert found.etcd.snapshot == tmp_path / "snapshot.db"
    assert found.manifests.max_age == 7200


def test_an_rpo_that_is_given_is_how_old_backups_may_be(tmp_path: Path) -> None:
    """Of each backup that has no age of its own: a nightly one does not keep 15 minutes. Without an objective the
    defaults stay."""
    path = tmp_path / "plan.yaml"
    text = (
        "manifests: {max_age: 2h}\n"
        "objectStores: [{name: a, bucket: b}]\n"
        "applications: [{namespace: shop, cronjob: backup}]\n"
        "velero: {store: {name: a, bucket: b}, namespaces: [shop]}\n"
    )
    (tmp_path / "bia.yaml").write_text(
        "services: [{name: shop, criticality: high, rto: 1h, rpo: 15m}]\n"
    )
    for objectives, age in (
        ("objectives: {rpo: 15m}\n", 900),
        ("bia: bia.yaml\nobjectives: {service: shop}\n", 900),
        ("objectives: {rto: 15m}\n", 86400),
    ):
        path.write_text(objectives + text)
        found = plan.load(path)
        assert found.velero
        ages = [found.etcd.max_age, found.object_stores[0].max_age, found.velero.max_age]
        assert ages == [age] * 3, objectives
        assert found.applications[0].max_age == (age if age == 900 else 26 * 3600)
        assert found.manifests.max_age == 7200


def test_the_rpo_of_one_service_is_not_that_of_others(tmp_path: Path) -> None:
    """It counts for the backups that the plan names, and not for whatever else the cluster backs up."""
    path = tmp_path / "plan.yaml"
    (tmp_path / "bia.yaml").write_text(
        "services: [{name: shop, criticality: high, rto: 1h, rpo: 15m}]\n"
    )
    for text, oldest in (
        ("bia: bia.yaml\nobjectives: {service: shop}\n", None),
        ("objectives: {rpo: 15m}\n", 900),
    ):
        path.write_text(f"{text}volumes: [{{namespace: shop, claim: data}}]\n")
        found = plan.load(path)
        assert (found.volumes[0].max_age, found.objectives.oldest) == (900, oldest)


def test_the_example_keeps_its_promises() -> None:
    """The BIA file that travels with the package passes the checks of it."""
    example, judge = bia.load(ROOT / "fixtures" / "restore" / "bia.yaml"), Judge()
    restore_bia.fitting(judge, example)
    restore_bia.feasible(judge, example)
    assert judge.conclude()[0] is Verdict.PASSED


def test_the_examples_are_as_their_schemas_say() -> None:
    """An editor that knows `k8sha schema` accepts the BIA file that travels with the package and the plans that the
    documentation shows, durations with a unit among them; and refuses a time below nought."""
    example = yaml.safe_load((ROOT / "fixtures" / "restore" / "bia.yaml").read_text())
    check = Draft202012Validator(schema.of("bia"))
    check.validate(example)
    example["services"][0]["rto"] = -1
    assert not check.is_valid(example)
    shown = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs" / "backups.md").read_text(), re.DOTALL)
    assert len(shown) > 1
    for text in shown:
        found = yaml.safe_load(text)
        if "clusters" in found:
            Draft202012Validator(schema.of("fleet")).validate(found)
            continue
        Draft202012Validator(schema.of("restore")).validate(found)
        plan.Plan.model_validate(found)


def test_every_mistake_of_a_bia_file_is_reported(tmp_path: Path) -> None:
    """Unknown services, two of one name, and a circle of dependencies."""
    path = tmp_path / "bia.yaml"
    path.write_text(
        "services:\n"
        "- {name: a, criticality: low, rto: 1h, rpo: 1h, dependencies: [b, z]}\n"
        "- {name: b, criticality: low, rto: 1h, rpo: 1h, dependencies: [a]}\n"
        "- {name: b, criticality: low, rto: 1h, rpo: 1h}\n"
        "critical_resources: [{name: people, services: [y]}]\n"
        "recovery_strategies: {x: hot-standby}\n"
    )
    with pytest.raises(FileProblems) as raised:
        bia.load(path)
    text = str(raised.value)
    for words in (
        "no service 'z'",
        "no service 'y'",
        "no service 'x'",
        "two services are called 'b'",
    ):
        assert words in text
    path.write_text(
        "services:\n"
        "- {name: a, criticality: low, rto: 1h, rpo: 1h, dependencies: [b]}\n"
        "- {name: b, criticality: low, rto: 1h, rpo: 1h, dependencies: [a]}\n"
    )
    with pytest.raises(FileProblems, match="cycle: a → b → a"):
        bia.load(path)


def test_tiers() -> None:
    """The tiers of the handbooks; a limit belongs to the next tier, as *under* says."""
    assert [bia.rto_tier(h * 3600) for h in (0.5, 1, 4, 24, 72)] == [
        *("under 1 h", "under 4 h", "under 24 h", "under 72 h", "beyond every tier")
    ]
    assert [bia.rpo_tier(s) for s in (0, 1, 300, 3600, 86400)] == [
        *("none", "under 5 min", "under 1 h", "under 24 h", "beyond every tier")
    ]


@given(st.lists(st.tuples(st.floats(0.01, 50), st.floats(0, 5)), max_size=8), st.floats(1000, 1e6))
def test_reliability_holds_the_true_figures(
    outages: list[tuple[float, float]], span: float
) -> None:
    """Whatever the outages within their error bars really were, MTTR, MTBF and availability lie in what is told."""
    found = reliability.reliability(
        [Interval(length, length + bar) for length, bar in outages], span
    )
    assert found.failures == len(outages)
    if not outages:
        assert (found.mtbf.lo, found.mtbf.hi, found.nines.lo) == (span, inf, inf)
        return
    for share in (0.0, 0.5, 1.0):
        true = [length + share * bar for length, bar in outages]
        mttr, mtbf = sum(true) / len(true), (span - sum(true)) / len(true)
        for value, interval in (
            (mttr, found.mttr),
            (mtbf, found.mtbf),
            (mtbf / (mtbf + mttr), found.availability),
        ):
            assert interval.lo - 1e-6 <= value <= interval.hi + 1e-6
        assert (
            found.nines.lo - 1e-6
            <= reliability.nines(mtbf / (mtbf + mttr))
            <= found.nines.hi + 1e-6
        )


def test_nines_and_parts() -> None:
    """Three nines, and a recovery time that is the sum of its parts."""
    assert isclose(reliability.nines(0.999), 3)
    parts = [Interval(1, 2), Interval(0, 10), Interval(5, 6), Interval(1, 1)]
    assert reliability.Rta(*parts).total == Interval(7, 19)
    with pytest.raises(Inconclusive):
        reliability.reliability([], 0)


def test_earlier_runs(tmp_path: Path) -> None:
    """Recovery times come from records, with their error bars; a record that was changed says nothing."""
    path = tmp_path / "record.jsonl"
    with hash_chain.Record(path, "earlier") as record:
        data = {
            "check": "RST-ETC-008",
            "cluster": "east",
            "measures": {
                "RTO": {"value": 42.0, "unit": "s", "lo": 41.5},
                "RPO": {"value": 60.0, "unit": "s"},
            },
        }
        record.append("result", data)
        record.append("result", {"check": "RST-ETC-001", "cluster": "east", "measures": {}})
    example = bia.load(ROOT / "fixtures" / "restore" / "bia.yaml")
    judge = Judge()
    restore_bia.kept(judge, example, [path])
    assert judge.conclude()[0] is Verdict.PASSED
    assert [(m.name, m.lo, m.hi) for m in judge.measures][-2] == ("MTTR", 41.5, 42.0)
    with pytest.raises(NotEvaluated):
        restore_bia.kept(Judge(), example, [])
    path.write_text(path.read_text().replace("42.0", "2.0").replace(":42", ":2"))
    with pytest.raises(Inconclusive, match="is not intact"):
        reliability.recoveries([path])


@pytest.mark.parametrize(
    "check", [restore_bia.check_measured_recoveries, restore_bia.check_availability]
)
@pytest.mark.parametrize(("days", "expected"), [(365, "passed"), (366, "inconclusive")])
def test_a_measured_recovery_counts_for_a_year(tmp_path, monkeypatch, check, days, expected):
    path = tmp_path / "record.jsonl"
    with hash_chain.Record(path, "earlier") as record:
        record.append("result", {"measures": {"RTO": {"value": 42.0}, "RPO": {"value": 1.0}}})
    analysis = ROOT / "fixtures" / "restore" / "bia.yaml"
    later = clock.epoch() + days * 86400
    monkeypatch.setattr(clock, "epoch", lambda: later)
    judge = Judge()

    check(plan.Plan(bia=analysis, records=[path], observed="30d"), judge)

    assert judge.conclude()[0] == expected


def test_what_earlier_runs_lost_is_held_to_the_strictest_rpo(tmp_path: Path) -> None:
    """Also where each writer has a figure of its own, and where nothing bounds the loss."""
    example = bia.load(ROOT / "fixtures" / "restore" / "bia.yaml")  # 2 minutes
    for measure, least, lost, verdict in (
        ("RPO", 89.0, 90.0, Verdict.PASSED),
        ("RPO of users", 129.0, 130.0, Verdict.FAILED),
        ("RPO", 90.0, inf, Verdict.INCONCLUSIVE),
    ):
        path = tmp_path / f"{verdict}.jsonl"
        with hash_chain.Record(path, "earlier") as record:
            measures = {
                measure: {"value": lost, "lo": least},
                "writes lost": {"value": 7},
                "RTO": {"value": 42.0},
            }
            record.append(
                "result", {"check": "RST-ETC-007", "cluster": "east", "measures": measures}
            )
        judge = Judge()
        restore_bia.kept(judge, example, [path])
        assert judge.conclude()[0] is verdict, measure
        assert judge.findings[-1].subject == "RST-ETC-007 on east, for database: writes lost"


@pytest.mark.parametrize(("measured", "open_"), [("RTO", "writes lost"), ("RPO", "recovery time")])
def test_a_promise_that_was_not_put_to_the_test_is_open(
    measured: str, open_: str, tmp_path: Path
) -> None:
    """However well the other one was kept. What a drill of etcd lost since a snapshot of its own, which was seconds
    old, says nothing of the backups that there are."""
    path = tmp_path / "record.jsonl"
    with hash_chain.Record(path, "earlier") as record:
        measures = {measured: {"value": 1.0}, etcd.OWN: {"value": 1.0}}
        record.append("result", {"check": "RST-ETC-007", "cluster": "east", "measures": measures})
    judge = Judge()
    restore_bia.kept(judge, bia.load(ROOT / "fixtures" / "restore" / "bia.yaml"), [path])
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert [
        finding.subject for finding in judge.findings if finding.verdict is Verdict.INCONCLUSIVE
    ] == [open_]


def test_a_trial_restore_is_held_to_the_rto() -> None:
    """Velero's times have whole seconds, and at the edge they decide nothing."""
    said = {"startTimestamp": "2026-12-17T02:00:00Z", "completionTimestamp": "2026-12-17T02:15:00Z"}
    for rto, verdict in ((901, Verdict.PASSED), (900, Verdict.INCONCLUSIVE), (600, Verdict.FAILED)):
        judge = Judge()
        in_time(judge, velero_restore.restore_duration(said), plan.Objectives(rto=rto))
        assert judge.conclude()[0] is verdict, rto
    with pytest.raises(Inconclusive, match="FailedValidation"):
        velero_restore.restore_duration({"phase": "FailedValidation"})


@given(st.lists(st.floats(0, 100), min_size=6, max_size=6))
def test_the_parts_of_a_recovery_hold_the_true_ones(moments: list[float]) -> None:
    """Whenever within their error bars the fault and the recovery really were, each part is in what is told."""
    start, fault, noticed, last, back, verified = sorted(moments)
    inject = Interval(start, fault)
    rto = Interval(max(0.0, last - fault), back - start)
    for began in (start, noticed, last):
        parts = reliability.Rta.between(
            inject, noticed, Interval(max(start, began - 0.1), began + 0.2), rto, verified
        )
        acted = max(noticed, began)
        true = {
            "detect": noticed - fault,
            "decide": acted - noticed,
            "recover": back - acted,
            "verify": verified - back,
        }
        for part, value in true.items():
            interval = getattr(parts, part)
            assert interval.lo - 1e-6 <= max(0.0, value) <= interval.hi + 1e-6, part


def test_availability_is_judged_by_records(tmp_path: Path) -> None:
    """42 s in 30 days are more than four nines and less than five; without a time of operation nothing follows."""
    path, file = tmp_path / "record.jsonl", tmp_path / "bia.yaml"
    with hash_chain.Record(path, "earlier") as record:
        measures = {
            "RTO": {"value": 42.0, "lo": 41.5},
            **{f"RTA {part}": {"value": 1.0} for part in reliability.PARTS},
        }
        record.append("result", {"check": "RST-ETC-008", "cluster": "east", "measures": measures})
    assert reliability.recoveries([path])[0].rta == reliability.Rta(*[Interval.exactly(1.0)] * 4)
    text = "services: [{{name: a, criticality: low, rto: 1h, rpo: 1h, availability: {}}}]"
    for promised, verdict in ((0.9999, Verdict.PASSED), (0.99999, Verdict.FAILED)):
        file.write_text(text.format(promised))
        judge = Judge()
        restore_bia.available(judge, bia.load(file), [path], 30 * 86400)
        assert judge.conclude()[0] is verdict
    with pytest.raises(NotEvaluated):
        restore_bia.available(Judge(), bia.load(file), [path], 0)


def test_the_objectives_of_a_service(tmp_path: Path) -> None:
    """A restore can be held to what the BIA file promises for a service; a name that it does not have is refused."""
    (tmp_path / "bia.yaml").write_text(
        "services: [{name: shop, criticality: high, rto: 15m, rpo: 5m}]\n"
    )
    path = tmp_path / "plan.yaml"
    path.write_text("bia: bia.yaml\nobjectives: {service: shop}\n")
    found = plan.load(path).objectives
    assert (found.rto, found.rpo) == (900, 300)
    for text, says in (
        ("bia: bia.yaml\nobjectives: {service: shoe}\n", "no service 'shoe'"),
        ("objectives: {service: shop}\n", "name the BIA file"),
        ("bia: bia.yaml\nobjectives: {service: shop, rto: 1h}\n", "not both"),
    ):
        path.write_text(text)
        with pytest.raises(FileProblems, match=says):
            plan.load(path)


def test_a_system_adds_a_section_to_the_plan(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The section is validated, and gets its paths and its maximum age, like a built-in one."""
    section = plan.RestorePlanSection("widgets", plan.ManifestsPlan, "backups of widgets")
    monkeypatch.setattr(plan, "RESTORE_PLAN_SECTIONS", [*plan.RESTORE_PLAN_SECTIONS, section])
    path = tmp_path / "plan.yaml"
    path.write_text("objectives: {rpo: 5m}\nwidgets: {backup: plan.yaml}")
    loaded = plan.load(path)
    assert isinstance(loaded, plan.Plan)
    assert (loaded.widgets.backup, loaded.widgets.max_age, loaded.velero) == (path, 300.0, None)


@pytest.mark.parametrize("name", ["etcd", "velero"])
def test_a_duplicate_section_is_reported(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    section = plan.RestorePlanSection(name, plan.ManifestsPlan, "")
    monkeypatch.setattr(plan, "RESTORE_PLAN_SECTIONS", [*plan.RESTORE_PLAN_SECTIONS, section])
    with pytest.raises(UsageError, match="two sections of the restore plan have the same name"):
        plan.Plan()
