"""Scales a standby to the size of its primary on a copy, and records the answer."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.workloads.state import is_database
from pytest_k8sha.whatif.standby import load, primary_services, primary_volumes
from pytest_k8sha.whatif.standby.other_objects import OtherObjects
from pytest_k8sha.whatif.standby.routes import StandbyRoutes
from pytest_k8sha.whatif.standby.scale_up import predict
from pytest_k8sha.whatif.standby.trial import ScaleUpTrial
from pytest_k8sha.whatif.unread_resources import NEW_PODS, require

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.standbys import Pairing
    from pytest_k8sha.models.workloads.model import Workload
    from pytest_k8sha.whatif.replicas import Source
    from pytest_k8sha.whatif.standby.model import ClusterView, ScaleUp
    from pytest_k8sha.whatif.sweep import Sweep

SUMMARY = "standby summary"
WORKLOADS = "standby workloads"

_NEVER_COMPARED = (
    "whether images can be pulled and containers become ready",
    "the contents of volumes, Secrets and ConfigMaps",
    "DNS and global load balancers",
    "Jobs and CronJobs",
)


def rehearse(
    pairing: Pairing,
    primary: ClusterView,
    standby: ClusterView,
    sweep: Sweep,
    references: Iterable[Finding] = (),
    namespaces: Collection[str] = (),
) -> StandbyAnswer:
    """Rehearses on the ``sweep`` of the standby. Raises `Inconclusive` if it lacks what decides about new pods."""
    source = sweep.source
    require(source.snapshot, (*NEW_PODS, "csidrivers.storage.k8s.io"))
    scale_ups = predict(pairing.pairs, primary, standby, source)

    others = []
    if any(scale_up.new for scale_up in scale_ups):
        with sweep.trial() as (placement, admission):
            others += ScaleUpTrial(scale_ups, primary, placement, admission).run()

    load.judge(scale_ups, primary, standby, source)
    others += primary_services.judge(scale_ups, pairing.missing, primary, standby)
    others += _unless_unread(
        "routes", StandbyRoutes(scale_ups, primary, standby, references).findings()
    )
    others += _unless_unread("volumes", primary_volumes.findings(pairing, primary, standby))
    if pairing.is_declared:
        others += OtherObjects(pairing, primary, standby, namespaces).findings()

    return StandbyAnswer(
        pairing, scale_ups, others, _not_compared(pairing, primary, standby, source)
    )


def _not_compared(
    pairing: Pairing, primary: ClusterView, standby: ClusterView, source: Source
) -> list[str]:
    gaps = [
        f"some calls in {c.name} ({c.calls.gap_text})" for c in (primary, standby) if c.calls.gaps
    ]
    if not pairing.is_declared:
        gaps.append("policies, DaemonSets and custom resources")
    if pairing.missing:
        gaps.append("the room that the missing workloads need")
    if any(workload.scalable and not workload.replicas for workload in primary.inventory.workloads):
        gaps.append(f"the workloads at 0 replicas in {primary.name}")
    if primary.usage.unavailable:
        gaps.append(f"the load, since {primary.name} has no usage figures")
    elif standby.usage.nodes_unavailable:
        gaps.append(f"the present usage of the nodes of {standby.name}")
    if any(source.snapshot[resource] for resource in NEW_PODS if "webhook" in resource):
        gaps.append("the answers of admission webhooks")
    return [*gaps, *_NEVER_COMPARED]


def _unless_unread(subject: str, findings: Iterator[Finding]) -> Iterator[Finding]:
    """Keeps a kind that cannot be read from ending the other comparisons."""
    try:
        yield from findings
    except (ApiError, Inconclusive) as error:
        yield Finding.inconclusive(ObjectRef.for_name(subject), str(error))


@dataclass(frozen=True)
class StandbyAnswer:
    """What would happen in one standby after the loss of one primary."""

    pairing: Pairing
    scale_ups: list[ScaleUp]
    others: list[Finding]
    """The findings about routes, Services, data, calls, preempted pods and other objects."""
    not_compared: list[str]

    def findings(self) -> Iterator[Finding]:
        for scale_up in self.scale_ups:
            for finding in scale_up.findings or [scale_up.pod.passed(_success(scale_up))]:
                yield self._in_context(finding, scale_up.pair.doubt)

        for workload in self.pairing.missing:
            yield self._in_context(_missing(workload))

        yield from map(self._in_context, self.others)
        for workload, reason in self.pairing.left_out:
            yield Finding.not_applicable(workload, reason)

    def _in_context(self, finding: Finding, doubt: str = "") -> Finding:
        """Names both clusters, so that nobody takes the finding for the present state, or changes the primary."""
        standby = self.pairing.standby
        text = f"if {standby} takes over from {self.pairing.primary}, {finding.seen}"
        if doubt:
            text += f" ({standby} may be no standby: {doubt})"
        if (doubt or finding.suggestion) and finding.is_inconclusive:
            return Finding.skipped(finding.subject, text, about=finding.object)
        if not finding.is_failed:
            return replace(finding, seen=text, suggestion=False)

        remedy = f"in {standby}, {finding.remedy}"
        return replace(
            finding, seen=text, remedy=remedy, suggestion=finding.suggestion or bool(doubt)
        )

    def workload_rows(self) -> Iterator[dict[str, Any]]:
        """Yields the rows of the table `WORKLOADS`."""
        suggestions = {finding.subject: finding for finding in self.others if finding.suggestion}
        for scale_up in self.scale_ups:
            pair = scale_up.pair
            reasons = [finding.seen for finding in scale_up.findings]
            if str(pair.standby) in suggestions:
                reasons.append(suggestions[str(pair.standby)].seen)

            if scale_up.has_failed and not pair.doubt:
                status = "failed"
            else:
                status = "unknown" if reasons else "passed"
            reason = "; ".join(reasons) or _success(scale_up)
            yield self._row(pair.primary, status, reason, pair.standby.replicas)

        for workload in self.pairing.missing:
            yield self._row(workload, "failed", f"it does not exist in {self.pairing.standby}")
        for workload, reason in self.pairing.left_out:
            yield self._row(workload, "left-out", reason)

    def summary_row(self) -> dict[str, Any]:
        """Returns the row of the table `SUMMARY`."""
        counts = Counter(row["status"] for row in self.workload_rows())
        return {
            "primary": self.pairing.primary,
            "standby": self.pairing.standby,
            "is_declared": self.pairing.is_declared,
            "workloads": counts.total(),
            "passed": counts["passed"],
            "failed": counts["failed"],
            "unknown": counts["unknown"],
            "left_out": counts["left-out"],
            "other_failures": sum(finding.is_failed for finding in self.others),
            "not_compared": "; ".join(self.not_compared),
        }

    def _row(
        self, workload: Workload, status: str, reason: str, standby_replicas: int | None = None
    ) -> dict[str, Any]:
        return {
            "primary": self.pairing.primary,
            "standby": self.pairing.standby,
            "namespace": workload.namespace,
            "workload": str(workload),
            "replicas": workload.replicas,
            "standby_replicas": standby_replicas,
            "status": status,
            "reason": reason,
        }


def _missing(workload: Workload) -> Finding:
    """A copy of a database's manifest would start empty, and could write to the backups of the original."""
    seen = "it does not exist"
    owner = workload.operator
    if is_database(workload):
        seen += ", and no replica of it was found"
        remedy = "set up a replica that has a backup location of its own"
    elif owner:
        remedy = f"set up a standby for {owner['kind']} {owner['name']} as its operator documents"
    elif workload.spec.get("volumeClaimTemplates"):
        remedy = "set up a standby for it that gets its data by replication or a restore"
    else:
        remedy = "deploy it with 0 replicas"

    remedy += ", or accept this finding if the failover creates or restores it"
    return Finding.failed(workload, seen, code="workload-missing", remedy=remedy)


def _success(scale_up: ScaleUp) -> str:
    text = "it already has enough ready pods"
    if scale_up.new:
        text = f"it scales from {len(scale_up.pod.pods)} to {scale_up.size} scheduled pods"
    return "; ".join([text, *sorted(scale_up.notes)])
