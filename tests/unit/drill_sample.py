"""A sample record of a drill."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from hashlib import sha256
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.continuity.drill_record import (
    Attachment,
    Cause,
    Diagnosis,
    End,
    Event,
    Objective,
    People,
    Plan,
    StepEntry,
)
from pytest_k8sha.drills.continuity.drill_record import DrillFinding as Finding

if TYPE_CHECKING:
    from pathlib import Path

SOURCE = b"name: lost-quorum\n"
PLAN = Plan(
    name="lost-quorum",
    scenario="Two of three etcd members are lost, and the cluster is restored from a snapshot.",
    service="shop",
    scope=("etcd and the API servers of east",),
    exclusions=("persistent volumes",),
    people=People(
        operator="Ada Okafor", witness="李伟", approver="Carla Ruiz", owner="platform team"
    ),
    clusters=("east",),
    impact="disrupt",
    file="lost-quorum.drill.yaml",
    digest=sha256(SOURCE).hexdigest(),
    objectives=(Objective(name="rto", limit=60), Objective(name="rpo", limit=300)),
    steps=(
        StepEntry(id="1", name="Stop two members", kind="experiment", cluster="east"),
        StepEntry(id="2", name="Decide", kind="manual", question="Restore from the snapshot?"),
        StepEntry(id="3", name="Restore", kind="restore", cluster="east", target=45),
    ),
)
DIAGNOSIS = Diagnosis(
    time=datetime(2026, 3, 10, 9, 1, tzinfo=UTC),
    symptom="requests to shop: 350 of 350 attempts failed (last result: HTTP 503)",
    causes=(
        Cause(
            reason="Unschedulable",
            subject="Deployment shop/web",
            message="3 pods cannot be scheduled: nodeSelector topology.kubernetes.io/zone=local-a allows only nodes "
            "that are down or cordoned (node-0, node-3). Scheduler: 0/6 nodes are available: 2 node(s) had untolerated "
            "taint {node.kubernetes.io/unreachable: }, 4 node(s) didn't match Pod's node affinity/selector.",
            remedy="remove or widen nodeSelector, so that the pods can run on the remaining nodes",
        ),
        Cause(
            reason="NoEndpoints", subject="Service shop/web", message="it has no working endpoint"
        ),
    ),
    searched=("the control plane of east", "namespace shop of east"),
)


def write_drill(
    folder: Path,
    *,
    rto: tuple[float, float] = (31.2, 31.6),
    status: drill_record.Status = "completed",
    resumed: bool = False,
    started: datetime = datetime(2026, 3, 10, 9, tzinfo=UTC),
    diagnosis: Diagnosis | None = None,
    **plan: Any,
) -> Path:
    """Appends a drill to ``folder/record.jsonl``. ``rto`` is judged against 60 s; ``plan`` replaces fields of PLAN."""

    def at(seconds: float) -> datetime:
        return started + timedelta(seconds=seconds)

    def write(seconds: float, entry: drill_record.Entry) -> None:
        deadline.return_value = at(seconds)
        drill_record.append(record, drill, entry)

    def step(index: int, start: float, duration: float, **fields: Any) -> None:
        fields |= {"started": at(start), "duration": duration, "verdict": Verdict.PASSED}
        write(start + duration, PLAN.steps[index].model_copy(update=fields))

    drill, verdict, reason = nonce("drill"), Verdict.INCONCLUSIVE, "the drill did not reach its end"
    findings: tuple[Finding, ...] = ()
    with (
        patch.object(clock, "wall", return_value=started) as deadline,
        Record(folder / "record.jsonl", drill) as record,
    ):
        (folder / "drill.yaml").write_bytes(SOURCE)
        record.append("run.start", {"clusters": ["east"]})
        write(0, Plan.model_validate({**dict(PLAN), **plan}))
        record.append(
            "cluster", {"name": "east", "provider": "local", "version": "1.34.3", "uid": "5d1c-77"}
        )
        write(2, Event(kind="fault", time=at(2), text="etcd-0 and etcd-1 stopped", step="1"))
        step(0, 1, 3, summary="etcd has no quorum", details={"targets": ["etcd-0", "etcd-1"]})
        write(4, Event(kind="alarm", time=at(4), text="the probe fails"))
        if status == "crashed":
            return record.path
        if resumed:
            record.append("run.start", {"clusters": ["east"]})
            write(5, Event(kind="resumed", time=at(5), text="resumed at step 2"))
        if status == "aborted":
            write(6, Event(kind="abort", time=at(6), text="interrupted"))
        if status == "completed":
            step(1, 5, 4, answer="yes", answered_by="Carla Ruiz", answered_at=at(9))
            write(9, Event(kind="decision", time=at(9), text="Decide", step="2"))
            step(2, 9, rto[1] - 7, summary="412 of 412 keys restored")
            end = 2 + rto[1]
            write(end, Event(kind="service back", time=at(end)))
            write(end + 1, Event(kind="data complete", time=at(end + 1)))
            verdict = (
                Verdict.PASSED
                if rto[1] <= 60
                else Verdict.FAILED
                if rto[0] > 60
                else Verdict.INCONCLUSIVE
            )
            write(
                end + 1,
                Objective(
                    name="rto", limit=60, lo=rto[0], hi=rto[1], verdict=verdict, method="probe"
                ),
            )
            write(
                end + 1,
                Objective(
                    name="rpo", limit=300, lo=1.8, hi=2.1, verdict=Verdict.PASSED, method="ledger"
                ),
            )
            reason = "" if verdict is Verdict.PASSED else "the RTO of 60 s was not shown"
            if reason:
                due = started.date() + timedelta(days=30)
                findings = (
                    Finding(
                        subject="rto", text=reason, severity="high", owner="platform team", due=due
                    ),
                )
        source = Attachment(
            path="drill.yaml", sha256=PLAN.digest, size=len(SOURCE), description="the drill file"
        )
        ending = End(
            status=status, verdict=verdict, reason=reason, findings=findings, attachments=(source,)
        )
        write(rto[1] + 4, ending.model_copy(update={"diagnosis": diagnosis}))
        record.append("run.end", {"exitstatus": int(verdict is not Verdict.PASSED)})
    return record.path
