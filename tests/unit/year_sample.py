"""A year of an invented company: four services, twelve planned drills and 365 nights.

The measurements are invented, and the product's own code writes the records, findings and improvements.
``python -m tests.unit.year_sample FOLDER`` writes the year with nightly records of a realistic size.
"""

from __future__ import annotations

import json
import sys
from datetime import UTC, date, datetime, time, timedelta
from hashlib import sha256
from pathlib import Path
from typing import Any
from unittest.mock import patch

import yaml

from pytest_k8sha import __version__
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue import index_file
from pytest_k8sha.core.errors import ProgramFailed
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.drills import drill_index
from pytest_k8sha.drills.conclusion import conclude
from pytest_k8sha.drills.continuity import drill_record, follow_up, history
from pytest_k8sha.drills.continuity.drill_record import (
    Attachment,
    DrillFinding,
    Event,
    InputFile,
    Objective,
    People,
    Plan,
    StepEntry,
)
from pytest_k8sha.drills.continuity.period import Period
from pytest_k8sha.experiments.backups.real_restores import RealRestore, step_fields
from pytest_k8sha.nightly.baseline import Baseline
from pytest_k8sha.nightly.night import Night
from pytest_k8sha.nightly.night_index import NightIndex
from pytest_k8sha.nightly.outcome import NightOutcome
from pytest_k8sha.results import exceptions
from pytest_k8sha.results.formats import exports
from pytest_k8sha.results.store import FolderStore
from tests.unit.history_sample import CODES, IMAGE, REPLICAS, finding, result
from tests.unit.results.recovery import samples as recovery

YEAR = 2025
IN_USE = {
    "name": "prod",
    "provider": "context",
    "made": False,
    "uid": "5d1c-77",
    "version": "v1.34.3",
}
TEST_CLUSTER = {**IN_USE, "name": "lab", "provider": "kind", "made": True, "uid": "9e02-41"}
PEOPLE = People(
    operator="Ada Okafor", witness="Li Wei", approver="Carla Ruiz", owner="platform team"
)

BIA = """\
objectives_set_by: Carla Ruiz (COO)
objectives_set_on: 2024-12-10
services:
- {name: payments, criticality: critical, rto: 5m, rpo: 1m}
- {name: shop, criticality: critical, rto: 15m, rpo: 5m, dependencies: [payments]}
- {name: search, criticality: medium, rto: 1h, rpo: 1h}
- name: reporting
  criticality: low
  rto: 4h
  rpo: 24h
  objectives_set_by: Tom Berg (CFO)
  objectives_set_on: 2025-08-01
"""
LIMITS = {
    "payments": (300, 60),
    "shop": (900, 300),
    "search": (3600, 3600),
    "reporting": (14400, 86400),
}
SCHEDULE = [
    ("01-21", "Loss of a zone", "shop-zone"),
    ("02-18", "Restore of the search index", "search-restore"),
    ("03-11", "Failover of the payments database", "payments-failover"),
    ("04-15", "Restore of the warehouse", "reporting-restore"),
    ("05-13", "Restore of the shop's namespace", "shop-restore"),
    ("06-17", "Loss of the region (tabletop)", "region-tabletop"),
    ("07-15", "Loss of a zone", "shop-zone"),
    ("08-19", "Restore of the search index", "search-restore"),
    ("09-16", "Failover of the payments database", "payments-failover"),
    ("10-14", "Restore of the warehouse", "reporting-restore"),
    ("11-11", "Restore of the payments database", "payments-restore"),
    ("12-09", "Loss of a node", "shop-node"),
]
WORKLOADS = [
    f"Deployment {service}/{name}"
    for service in LIMITS
    for name in ("api", "web", "worker", "cache")
]


def day_of(text: str) -> date:
    """Converts ``03-11`` to that day of the year. A complete date stays as it is."""
    return date.fromisoformat(text if len(text) > 5 else f"{YEAR}-{text}")


GAP = Period(day_of("08-04"), day_of("08-10"))
BROKEN_NIGHT = day_of("11-23")
FAILING = {
    (REPLICAS, "Deployment reporting/worker"): Period.of_year(YEAR),
    (REPLICAS, "Deployment search/cache"): Period(day_of("02-03"), day_of("04-21")),
    (REPLICAS, "Deployment shop/api"): Period(day_of("09-08"), day_of("09-10")),
}
EXCEPTIONS = {
    day_of("01-01"): exceptions.Rule(
        problem="single-replica",
        object="Deployment reporting/worker",
        reason="a batch job, which may pause for hours",
        owner="Tom Berg",
        until=day_of("2026-03-31"),
    ),
    day_of("02-05"): exceptions.Rule(
        problem="single-replica",
        object="Deployment search/cache",
        reason="waits for the new node pool",
        owner="Li Wei",
        until=day_of("03-31"),
    ),
}
"""By the day on which each was added."""

COVERAGE = "RST-COV-001"
PAYMENTS_DATA = ObjectRef("PersistentVolumeClaim", "ledger", "payments")
RECOVERY_POINTS = [
    recovery.point("ledger", "payments"),
    recovery.point("orders", "shop"),
    recovery.point("uploads", "shop", **recovery.NO_BACKUP),
    recovery.point("warehouse", "reporting"),
]


def write_files(folder: Path, schedule: list[tuple[str, str, str]]) -> None:
    """Writes the BIA and the calendar."""
    drills = []
    for day, title, name in schedule:
        services = [service for service in LIMITS if name.startswith(service)]
        entry = {"name": title, "drill_name": name, "date": day_of(day), "services": services}
        if name.endswith("tabletop"):
            entry["type"] = "tabletop"
        drills.append(entry)

    folder.mkdir(parents=True, exist_ok=True)
    (folder / "bia.yaml").write_text(BIA)
    (folder / "schedule.yaml").write_text(yaml.safe_dump({"annual_drills": [{"drills": drills}]}))


def write_drill(
    folder: Path,
    day: str,
    name: str,
    rto: float,
    rpo: float = 0,
    *,
    cluster: dict[str, Any] = IN_USE,
    rto_limit: float = 0,
    revision: int = 1,
    ledger: str = "ledger.database",
    restores: tuple[RealRestore, ...] = (),
    indexed: bool = True,
) -> Path:
    """Writes a run of the service with which ``name`` begins. ``revision`` is that of the manifests that it read.

    Without ``indexed``, it is a run of a release that wrote no index.
    """
    service, _, fault = name.partition("-")
    started = datetime.combine(day_of(day), time(9), UTC)
    back = started + timedelta(seconds=rto)
    bia_rto, bia_rpo = LIMITS[service]
    objectives = [
        _objective("rto", rto_limit or bia_rto, rto, "probe.url"),
        _objective("rpo", bia_rpo, rpo, ledger),
    ]

    done = {"cluster": cluster["name"], "started": started, "verdict": Verdict.PASSED}
    kind = "restore" if fault == "restore" else "wait"
    restored = step_fields(restores) if restores else {}
    entries = [
        Event(kind="fault", time=started, text="the fault is in effect", step="1"),
        StepEntry(id="1", name="Inject the fault", kind="experiment", duration=0.4, **done),
        StepEntry(id="2", name=f"Recover {service}", kind=kind, duration=rto, **done).model_copy(
            update=restored
        ),
        Event(kind="service back", time=back),
        *objectives,
    ]
    manifests = InputFile(
        path=f"{service}.yaml", purpose="manifests", sha256=_digest(f"{service} {revision}")
    )
    plan = Plan(
        name=name, service=service, people=PEOPLE, clusters=(cluster["name"],), inputs=(manifests,)
    )

    samples = []
    for second in range(-10, int(rto) + 10):
        sent = (started + timedelta(seconds=second)).isoformat()
        outcome = "refused" if 0 <= second < rto else "ok"
        samples.append(
            json.dumps({"source": "probe", "sent": sent, "seconds": 0.03, "outcome": outcome})
            + "\n"
        )
    return _record(
        folder,
        plan,
        (started, back),
        entries,
        cluster=cluster,
        samples="".join(samples),
        indexed=indexed,
    )


def write_tabletop(
    folder: Path, held: str, recorded: str, lessons: dict[str, str], **fields: Any
) -> Path:
    """Writes a tabletop that was recorded afterwards. ``lessons`` has the due date of each finding."""
    findings = [
        DrillFinding(subject=text, text=text, owner="Li Wei", due=day_of(due), step="1")
        for text, due in lessons.items()
    ]
    step = StepEntry(id="1", name="Lessons", kind="manual", question="What must change?")
    answer = {
        "answer": "; ".join(lessons),
        "answered_by": "Li Wei",
        "verdict": Verdict.PASSED,
        "findings": tuple(findings),
    }
    people = PEOPLE.model_copy(update={"participants": ("Tom Berg", "Mina Rao")})
    plan = Plan(
        name="region-tabletop",
        type="tabletop",
        people=people,
        steps=(step,),
        inputs=(),
        held_on=day_of(held),
        held_for=5400,
        **fields,
    )

    written = datetime.combine(day_of(recorded), time(15), UTC)
    return _record(folder, plan, (written, written), [step.model_copy(update=answer)])


def write_manual_drill(folder: Path, day: str, name: str) -> Path:
    """Writes a drill that is no tabletop, and whose only step is a question."""
    step = StepEntry(id="1", name="Restore", kind="manual", question="Would a restore work?")
    answer = {"answer": "yes", "answered_by": "Li Wei", "verdict": Verdict.PASSED}
    plan = Plan(name=name, people=PEOPLE, steps=(step,), inputs=())

    started = datetime.combine(day_of(day), time(9), UTC)
    return _record(folder, plan, (started, started), [step.model_copy(update=answer)])


def _objective(name: str, limit: float, value: float, measured_by: str) -> Objective:
    upper = value + 1 if value else 0
    verdict = Verdict.PASSED if upper <= limit else Verdict.FAILED
    source = {"source": "bia", "source_file": "bia.yaml", "bia_limit": limit}
    method = "probe" if name == "rto" else "ledger"
    return Objective(
        name=name,
        limit=limit,
        lo=value,
        hi=upper,
        verdict=verdict,
        method=method,
        measured_by=measured_by,
        **source,
    )


def _digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()


def _record(
    folder: Path,
    plan: Plan,
    times: tuple[datetime, datetime],
    entries: list[Any],
    *,
    cluster: dict[str, Any] | None = None,
    samples: str = "",
    indexed: bool = True,
) -> Path:
    """Writes the record of a drill with its attachments. The product derives the verdict and the findings."""
    started, ended = times
    run = f"{plan.name}-{started:%Y%m%d-%H%M%S}"
    path = folder / "k8sha-out" / "drills" / run / "record.jsonl"
    source = f"name: {plan.name}\n"
    plan = plan.model_copy(
        update={
            "file": f"{plan.name}.drill.yaml",
            "digest": _digest(source),
            "tool_version": __version__,
        }
    )

    start: dict[str, Any] = {"clusters": plan.clusters}
    if indexed:
        with patch.object(clock, "wall", return_value=started):
            planned = drill_record.DrillResult.start(run, plan, started)
            start["index"] = drill_index.start(path.parent, planned, [folder])

    with patch.object(clock, "wall", return_value=started) as wall, Record(path, run) as record:
        record.append("run.start", start)
        drill_record.append(record, run, plan)
        if cluster:
            record.append("cluster", cluster)

        wall.return_value = ended
        for entry in entries:
            drill_record.append(record, run, entry)

        attachments = []
        for name, text in {"drill.yaml": source, "samples.jsonl": samples}.items():
            if text:
                path.with_name(name).write_text(text)
                attachments.append(Attachment(path=name, sha256=_digest(text), size=len(text)))

        end = conclude(drill_record.load(path)[0], "completed")
        drill_record.append(record, run, end.model_copy(update={"attachments": tuple(attachments)}))
        record.append("run.end", {"exitstatus": int(end.verdict is not Verdict.PASSED)})
        if indexed:
            drill_index.end(path.parent, drill_record.load(path)[0])
    return path


def write_night(
    folder: Path,
    day: date,
    *,
    cluster: dict[str, Any] = IN_USE,
    full_size: bool = False,
    hour: int = 2,
    store: str = "k8sha-records",
) -> Path:
    """Stores a night as ``k8sha nightly`` does, without its HTML and JUnit reports. Returns its record."""
    started = datetime.combine(day, time(hour), UTC)
    night = Night(
        FolderStore(folder / store), Baseline(), f"{started:%Y%m%d-%H%M%S}", [cluster["name"]]
    )
    bundled = index_file.read()["checks"].values()
    checks = [check for check in bundled if full_size or check["id"] in {REPLICAS, COVERAGE}]

    def observe(name: str, path: Path, _: Path | None) -> None:
        with Record(path, f"r{night.name}") as record:
            record.append("run.start", {"clusters": [name], "tool_version": __version__})
            record.append("cluster", cluster)
            for check in checks:
                record.append("result", {**_result(check, day), "cluster": name})

            if day == BROKEN_NIGHT:
                raise ProgramFailed("its checks did not end within 1800 s")
            record.append("run.end", {"exitstatus": 1, "other_failures": 0})

    stored = folder / store / "nights" / night.name
    rules_of_day = [rule for added, rule in EXCEPTIONS.items() if added <= day]
    with patch.object(clock, "wall", return_value=started):
        index = NightIndex(night)
        night = index.start()
        night.observe(0, observe, parallel=1, progress=lambda _: None)

        records = {cluster["name"]: sorted(stored.glob("record-*.jsonl"))}
        outcome = NightOutcome.of(night, records, (Path("exceptions.yaml"), rules_of_day))
        exports.write(outcome.model, sarif=stored / "findings.sarif", junit=None)
        index.end(outcome, [check["id"] for check in checks])

    assert not index.errors
    return stored / f"record-{cluster['name']}.jsonl"


def _result(check: dict[str, Any], day: date) -> dict[str, Any]:
    """Returns the result of a check for all workloads. The suggestions about images change every week."""
    name = check["id"]
    texts = {
        key: check.get(key) for key in ("title", "severity", "impact", "why", "remedy", "controls")
    }
    if check["impact"] != "observe":
        return result(
            name, reason="a nightly run only reads", reason_code="needs-write-access", **texts
        )

    if name == COVERAGE:
        return {**recovery.coverage(*RECOVERY_POINTS), "started": f"{day}T02:00:00+00:00"}

    week = day.isocalendar().week
    findings = []
    for number, workload in enumerate(WORKLOADS):
        period = FAILING.get((name, workload))
        is_suggestion = name == IMAGE and (number + week) % 3 == 0
        if is_suggestion or (period and day in period):
            findings.append(finding(workload, "failed", CODES[name], rule=check["title"]))
        else:
            findings.append(finding(workload, rule=check["title"]))

    return result(name, *findings, reason="", **texts)


def payments_restore(day: str, verdict: Verdict = Verdict.PASSED) -> RealRestore:
    """Returns a real restore of the data of the service payments."""
    restored_at = datetime.combine(day_of(day), time(9), UTC).timestamp()
    figures = {"recovered_to": restored_at - 38, "rpo": 38, "duration": 244, "time": restored_at}
    return RealRestore("prod", PAYMENTS_DATA, verdict, "Velero", **figures)


def write_year(folder: Path, *, full_size: bool = False) -> None:
    """Writes the year. Its drill of May is missed, and that of July is late."""
    write_files(folder, SCHEDULE)
    write_drill(folder, "01-21", "shop-zone", 212, 4)
    write_drill(folder, "02-18", "search-restore", 1260, 1800, cluster=TEST_CLUSTER)

    # It fails, passes on a test cluster, and only then on the cluster on which it failed.
    write_drill(folder, "03-11", "payments-failover", 412, 2)
    write_drill(folder, "03-18", "payments-failover", 71, 1, cluster=TEST_CLUSTER, revision=2)
    write_drill(folder, "03-27", "payments-failover", 96, 2, revision=2)

    write_drill(folder, "04-15", "reporting-restore", 5400, 30600, rto_limit=7200)
    lessons = {
        "The on-call list is only in the lost region": "07-31",
        "Nobody may approve a DNS switch at night": "2026-01-31",
    }
    write_tabletop(folder, "06-17", "06-20", lessons)
    write_drill(folder, "07-24", "shop-zone", 187, 3)
    write_drill(folder, "08-19", "search-restore", 1140, 1500, cluster=TEST_CLUSTER)
    write_drill(folder, "09-16", "payments-failover", 88, 1, revision=2)

    edited = write_drill(folder, "10-14", "reporting-restore", 9100, 28800)
    edited.write_text(edited.read_text().replace('"lo":9100', '"lo":6100'))

    restores = (payments_restore("11-11"),)
    write_drill(folder, "11-11", "payments-restore", 244, 38, revision=2, restores=restores)
    write_drill(folder, "12-09", "shop-node", 54)
    follow_up.update([folder / "improvements.yaml"], history.load([folder], date.max))

    for day in Period.of_year(YEAR).days:
        if day not in GAP:
            write_night(folder, day, full_size=full_size)


if __name__ == "__main__":
    write_year(Path(sys.argv[1]), full_size=True)
