"""Only a passed trial or drill whose fault affected a workload proves a cell, and each other cell has a command."""

from __future__ import annotations

import json
import shlex
from datetime import timedelta
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import pytest
from click.testing import CliRunner

from pytest_k8sha import results as reports
from pytest_k8sha.cli.app import app
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.check_index import declared_trials
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.continuity.drill_record import End, Event, Objective, Plan, StepEntry
from pytest_k8sha.nightly.history.build import build
from pytest_k8sha.nightly.history.fault_table.table import Collector
from pytest_k8sha.nightly.history.nights import Sources
from pytest_k8sha.results.ownership.owners import Owners
from tests.unit.history_sample import (
    CART,
    DB,
    IMAGE,
    START,
    WEB,
    Data,
    checks,
    finding,
    night,
    result,
    write,
)

if TYPE_CHECKING:
    from pytest_k8sha.nightly.history.fault_table.table import FaultTable

ROOT = Path("records")


def fault_table(model):
    """Returns the table of one run."""
    collector = Collector()
    collector.add_run(model)
    owners = {view.name: Owners.of(view.facts) for view in model.clusters}
    return collector.table(lambda cluster, workload: owners[cluster].team_of(workload.namespace))


@pytest.fixture(autouse=True)
def _first_night(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    night(ROOT, 0, checks())


@pytest.fixture(scope="module")
def catalogue() -> Catalogue:
    return Catalogue.of([bundled("suites")])


def table() -> FaultTable:
    sources = Sources()
    sources.add_path(ROOT)
    return build(sources).faults


def cells() -> dict[tuple[str, str], str]:
    """The cells that are not empty, by workload and fault."""
    return {
        (str(r.workload), c.fault): c.state
        for r in table().rows
        for c in r.cells
        if c.state != "never"
    }


def trial(day: int, check: str, *findings: Data, record: Data | None = None, **fields: Any) -> Path:
    data = result(check, *findings, impact="disrupt", **fields)
    return write(ROOT / f"trial-{day}" / "record.jsonl", day, [data], **(record or {}))


def test_predictions_and_skipped_workloads_prove_nothing() -> None:
    night(
        ROOT,
        1,
        [
            *checks(),
            result("AVL-PLC-002", finding(f"{WEB} without node a")),
            result("AVL-EVC-001", finding(WEB)),
        ],
    )
    trial(2, "AVL-NOD-001", finding("the canary"))
    trial(3, "AVL-NOD-003", finding(CART), finding(WEB, "not evaluated"))
    trial(4, "AVL-SRV-004", finding(WEB))
    assert cells() == {(CART, "drain"): "proved"}


def test_a_failure_overrides_a_pass_until_the_same_trial_passes() -> None:
    trial(1, "AVL-SRV-003", finding(WEB))
    trial(2, "AVL-SRV-005", finding(WEB, "failed", "objective-missed"))
    trial(3, "AVL-SRV-003", finding(WEB))
    trial(4, "AVL-SRV-005", finding(WEB, "inconclusive"))
    cell = table().rows[0].cells[0]
    assert cell.evidence
    assert cell.command
    assert (cell.state, cell.evidence.run) == ("failed", "run-2")
    assert cell.command.text.startswith("k8sha run AVL-SRV-005 ")
    trial(5, "AVL-SRV-005", finding(WEB))
    assert cells() == {(WEB, "pod"): "proved"}


@pytest.mark.parametrize(
    ("service", "timeline", "expected"),
    [
        (
            "Service shop/front: error_rate",
            {"workload": CART},
            {WEB: "proved", CART: "failed", DB: "proved"},
        ),
        ("Service shop/web", {}, {WEB: "failed", CART: "proved", DB: "proved"}),
        ("Service shop/front", {}, {DB: "proved"}),
        ("positive control", {}, {}),
    ],
)
def test_lost_requests_count_against_the_workload(
    service: str, timeline: Data, expected: dict[str, str]
) -> None:
    """If the record does not say which workload that is, none that it may be is proved."""
    timelines = [{"subject": service.partition(":")[0], **timeline}]
    trial(
        1,
        "AVL-SRV-003",
        *map(finding, (WEB, CART, DB)),
        finding(service, "failed"),
        timelines=timelines,
    )
    assert cells() == {(workload, "pod"): state for workload, state in expected.items()}


def test_a_drain_that_loses_requests_is_failed() -> None:
    results = [
        result("AVL-NOD-003", finding(WEB)),
        result("AVL-SRV-002", finding("Service shop/web", "failed")),
    ]
    write(ROOT / "drain" / "record.jsonl", 1, [{**item, "impact": "disrupt"} for item in results])
    assert cells() == {(WEB, "drain"): "failed"}


@pytest.mark.parametrize(("domain", "fault"), [("zone a", "zone"), ("node zone-1", "node")])
def test_the_zone_trial_proves_the_domain_that_it_stopped(domain: str, fault: str) -> None:
    trial(
        1,
        "AVL-NOD-004",
        finding(WEB, seen=f"2 of 3 ready pods were outside of {domain} when it was lost"),
    )
    assert cells() == {(WEB, fault): "proved"}


@pytest.mark.parametrize(("code", "fault"), [("single-zone", "zone"), ("single-node", "node")])
def test_the_code_decides_which_domain_was_stopped(code: str, fault: str) -> None:
    for day, seen in enumerate(["amber brook", "it was in zone a"], start=1):
        trial(day, "AVL-NOD-004", finding(WEB, seen=seen, code=code))
        assert cells() == {(WEB, fault): "proved"}


def test_a_damaged_or_unfinished_record_or_another_cluster_proves_nothing() -> None:
    path = trial(1, "AVL-SRV-003", finding(WEB, seen="slow"))
    path.write_text(path.read_text().replace("slow", "fast"))
    trial(2, "AVL-SRV-001", finding(WEB), record={"end": False})
    trial(3, "AVL-NOD-001", finding(WEB), record={"uid": "uid-2"})
    trial(
        4, "AVL-ZON-001", finding(WEB), finding(CART, "failed"), unfinished="the API did not answer"
    )
    assert cells() == {(CART, "zone"): "failed"}
    assert fault_table(reports.load([path])).count("proved") == 0
    trial(5, "AVL-NOD-001", finding(WEB), record={"name": "another-name"})
    assert cells()[WEB, "node"] == "proved"
    night(ROOT, 6, checks(), uid="uid-3")
    assert [row.cells[3].state for row in table().rows if row.cluster == "prod"] == ["never"] * 3


def test_a_restore_of_objects_does_not_prove_a_stateful_set() -> None:
    trial(1, "RST-MAN-004", finding(WEB), finding(DB))
    assert cells() == {(WEB, "restore"): "proved"}
    trial(2, "RST-VOL-003", finding("claim payments/data-db-0"))
    mapping = {"namespaces": [{"namespace": "shop", "restored as": "k8sha-restore-1"}]}
    trial(3, "RST-VEL-003", finding("Deployment k8sha-restore-1/cart"), tables=mapping)
    assert cells() == {(workload, "restore"): "proved" for workload in (WEB, CART, DB)}


def test_workloads_beyond_the_passed_limit_are_counted_and_deleted_ones_leave() -> None:
    many = [f"Deployment shop/app-{n}" for n in range(70)]
    night(ROOT, 1, checks(workloads=[WEB]))
    assert [str(row.workload) for row in table().rows] == [WEB]
    night(ROOT, 2, checks({IMAGE: many[-5:]}, [WEB, *many]))
    assert len(table().rows) == 55
    assert table().notes[0].startswith("16 workloads of prod")


def test_rows_have_the_team_of_their_namespace_and_survive_a_filtered_run() -> None:
    teams = {"shop": "web", "payments": "pay"}
    path = night(ROOT, 1, checks(), teams=teams)
    night(
        ROOT,
        2,
        [{**r, "left_out": 0} for r in checks(workloads=[DB])],
        run={"teams": ["pay"]},
        teams=teams,
    )
    for rows in (table().rows, fault_table(reports.load([path])).rows):
        assert {str(row.workload): row.team for row in rows} == {WEB: "web", CART: "web", DB: "pay"}


def drill(
    title: str,
    target: str,
    *,
    verdict: str = "passed",
    outage: bool = True,
    nodes: Data | None = None,
    recovery: Data | None = None,
) -> Path:
    """Writes a drill with one fault, whose probe watches `WEB`."""
    folder, time = ROOT / "drill", START + timedelta(days=1)
    steps = [{"name": "Fault", "experiment": {"nodes": nodes}}]
    source = json.dumps(
        {"probe": {"ready": "deployment/web", "namespace": "shop"}, "steps": steps}
    ).encode()
    details = {"title": title, "targets": [target], "phases": [{"phase": "prove", "ok": True}]}
    recovery = recovery or {"text": "3 s after Fault"}  # as earlier releases record it
    entries = [
        Plan(
            name="d",
            digest=sha256(source).hexdigest(),
            objectives=(Objective(name="rto", limit=60),),
        ),
        StepEntry(
            id="1",
            name="Fault",
            kind="experiment",
            cluster="prod",
            verdict=Verdict.PASSED,
            details=details,
        ),
        *([Event(kind="service back", time=time, **recovery)] if outage else []),
        End(status="completed", verdict=Verdict(verdict)),
    ]
    with (
        patch.object(clock, "wall", return_value=time),
        Record(folder / "record.jsonl", "r") as record,
    ):
        record.append("run.start", {"clusters": ["prod"]})
        for entry in entries:
            drill_record.append(record, "drill-1", entry)
            if isinstance(entry, Plan):
                record.append("cluster", {"name": "prod", "uid": "uid-1", "made": False})
        record.append("run.end", {})
    (folder / "drill.yaml").write_bytes(source)
    return folder


@pytest.mark.parametrize(
    ("title", "target", "options", "expected"),
    [
        ("kill pod", "Pod shop/web-5d8f7c9b6d-x2x4z", {}, {"pod": "proved"}),
        (
            "kill pod",
            "Pod shop/web-cache-5d8f7c9b6d-x2x4z",
            {"outage": False},
            {"dependency": "proved"},
        ),
        ("stop node", "Node a", {}, {"node": "proved"}),
        ("stop node", "Node a", {"nodes": {"zone": "z"}}, {"zone": "proved"}),
        ("stop node", "Node a", {"outage": False}, {}),
        (
            "stop node",
            "Node a",
            {"recovery": {"text": "amber", "fault": "Fault"}},
            {"node": "proved"},
        ),
        ("stop node", "Node a", {"recovery": {"text": "3 s after Fault", "fault": "Other"}}, {}),
        ("drain node", "Node a", {"outage": False, "verdict": "failed"}, {"drain": "failed"}),
        ("stop node", "Node a", {"verdict": "inconclusive"}, {}),
        ("cordon node", "Node a", {}, {}),
    ],
)
def test_a_drill_proves_the_fault_that_affected_its_probe(
    title: str, target: str, options: Data, expected: dict[str, str]
) -> None:
    drill(title, target, **options)
    assert cells() == {(WEB, fault): state for fault, state in expected.items()}
    assert bool(table().notes) != bool(expected)


@pytest.mark.parametrize(
    ("file", "old", "new"), [("record.jsonl", "3 s", "2 s"), ("drill.yaml", "/web", "/cart")]
)
def test_an_edited_drill_proves_nothing(file: str, old: str, new: str) -> None:
    path = drill("stop node", "Node a") / file
    path.write_text(path.read_text().replace(old, new))
    assert cells() == {}
    assert "is not in the table" in table().notes[0]


def test_the_trials_are_those_of_the_catalogue(catalogue: Catalogue) -> None:
    """Apart from restores into another cluster, each injects a fault."""
    assert all(
        catalogue.checks[name].impact is Impact.DISRUPT
        for name in declared_trials()
        if name.startswith("AVL")
    )
    assert declared_trials() == {
        name: spec.trial for name, spec in catalogue.checks.items() if spec.trial
    }


def test_each_command_is_accepted_and_selects_its_checks(
    catalogue: Catalogue, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The command line is validated in full. Only pytest is not started."""
    started: list[list[str]] = []
    monkeypatch.setattr(
        processes, "interactive", lambda argv, **_: (started.append(argv), (0, False))[1]
    )
    monkeypatch.setattr(Catalogue, "of", lambda _: catalogue)
    night(
        ROOT,
        0.1,
        checks(workloads=[WEB]),
        name="dev",
        uid="uid-2",
        made=True,
        provider="local",
        run={"argv": []},
    )
    night(
        ROOT,
        0.2,
        checks(workloads=[WEB]),
        name="far",
        uid="uid-3",
        run={"argv": ["--k8sha-fleet=/t/fleet.json"]},
    )
    empty = {cell.command: (row, cell) for row in table().rows for cell in row.cells}
    assert len(empty) > 25
    for command, (row, cell) in empty.items():
        assert command
        argv = shlex.split(command.text)[1:]
        if cell.fault == "dependency":
            Path(argv[2]).unlink(missing_ok=True)
        done = CliRunner().invoke(app, argv, input="2m\nAda\nBen\n")
        assert done.exit_code == 0, (command.text, done.output)
        if cell.fault == "dependency":
            assert f"{row.workload.namespace}/{row.workload.name}" in Path(argv[2]).read_text()
            continue
        selected = [
            declared_trials()[name] for name, node in catalogue.nodes.items() if node in started[-1]
        ]
        assert {item.fault for item in selected} == {cell.fault}
        assert any(
            item.sufficient and not (item.objects_only and str(row.workload) == DB)
            for item in selected
        )
        assert (
            cell.fault == "restore" or f"--k8sha-namespace={row.workload.namespace}" in started[-1]
        )
    assert {text for argv in started for text in argv if text.startswith("--k8sha-cluster")} == {
        "--k8sha-cluster=prod=context:eu,ceiling=disrupt,uid=uid-1",
        "--k8sha-cluster=dev=local",
        "--k8sha-cluster=far=context,ceiling=disrupt,uid=uid-3",
    }


def test_a_command_quotes_recorded_text_and_says_what_the_cluster_lacks() -> None:
    run = {"argv": ["--k8sha-cluster", "prod=context:a; rm x"]}
    night(ROOT, 1, checks(), run=run, capabilities={"nodes:real": "", "nodes": "1"})
    command = table().rows[0].cells[3].command
    assert command
    assert "prod=context:a; rm x,ceiling=disrupt,uid=uid-1" in shlex.split(command.text)
    assert "k8sha cannot stop its nodes and it has only one node" in command.note
