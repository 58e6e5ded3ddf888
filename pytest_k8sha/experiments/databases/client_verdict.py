"""Evaluates what applications saw during a failover trial: the outage of each endpoint, and anomalies in reads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.writes.data_loss.read_anomalies import Anomaly, Read, find_anomalies
from pytest_k8sha.experiments.writes.data_loss.writer import with_load

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.databases.clients import EndpointClient
    from pytest_k8sha.experiments.databases.failover_trial import Case
    from pytest_k8sha.experiments.probes.interval import Interval

_SERVICE_REMEDY = (
    "select the primary by a label that the failover moves, "
    "and use a readiness probe that fails on a member that hangs"
)
_RECONNECT_REMEDY = (
    "a Service never moves an open connection, so let applications reconnect after a read-only error, and declare that "
    "with `clients_reconnect: true` under `databases` in the restore plan; or put a proxy in front that checks roles"
)
_SENTINEL_REMEDY = "let each server announce an address that clients can reach, and keep a majority of Sentinels ready"
_READ_REMEDY = (
    "make the primary stop serving before another member can be promoted, or follow each read that must be current "
    "with a synchronously replicated write"
)

_ANOMALIES = {
    Anomaly.STALE_READ: "stale reads",
    Anomaly.VALUE_VANISHED: "reads from which a value had vanished",
    Anomaly.OWN_WRITE_MISSING: "reads that lacked the client's own write",
    Anomaly.IMPOSSIBLE_READ: "reads that no order of the writes explains",
}


def judge_endpoints(judge: Judge, case: Case, name: str, inject: Interval, limit: float) -> str:
    """Judges the write outage of each Service or pool. Returns the outages as text, for the report's table."""
    for endpoint, (problem, is_named) in case.writing.unusable.items():
        # An endpoint that the plan names must work. One that was only discovered need not.
        record = judge.inconclusive if is_named else judge.skipped
        record(f"{name}: writes through {endpoint}", problem)
    outages = {
        client.endpoint.name: _judge_endpoint(judge, case, name, client, inject, limit)
        for client in case.writing.clients
    }
    return "; ".join(f"{endpoint}: {outage}" for endpoint, outage in outages.items() if outage)


def _judge_endpoint(
    judge: Judge, case: Case, name: str, client: EndpointClient, inject: Interval, limit: float
) -> str:
    endpoint = client.endpoint
    subject = f"{name}: no writes through {endpoint.name}"
    if not case.clients_can_write:
        judge.skipped(
            subject, "no member that the client could reach accepted writes during the fault"
        )
        return ""

    is_down = endpoint.name in case.endpoints_down
    outage = None if is_down else case.writing.halt(inject.lo, [case.writing.writes_of(client)])
    may_exceed_limit = outage is None or outage.hi > limit
    if may_exceed_limit and client.was_restarted():
        judge.inconclusive(
            subject, f"the client ran in the container of {client.pod}, which was restarted"
        )
        return ""

    remedy = _endpoint_remedy(case, client)
    if outage is None:
        observation = f"{case.what} and the database accepted writes again, but none got through within {limit:g} s"
        if client.stays_on_replica:
            observation += "; the client stayed connected to a replica"
        observation += f": {client.error}"
        code = "connected-to-replica" if client.stays_on_replica else "endpoint-not-resumed"
        rule = "applications can write again within the objective"
        judge.failed(subject, seen=with_load(observation), rule=rule, remedy=remedy, code=code)
        return f"more than {limit:g}"

    thresholds.within(judge, subject, outage, limit, remedy, outage=True)
    return str(outage)


def _endpoint_remedy(case: Case, client: EndpointClient) -> str:
    """Returns what to change if writes through the client's endpoint resume late or never."""
    if client.endpoint.is_proxy:
        return case.remedies.proxy
    if client.stays_on_replica:
        return _RECONNECT_REMEDY
    if client.endpoint.monitored:
        return _SENTINEL_REMEDY
    return case.service_remedy or _SERVICE_REMEDY


def judge_reads(judge: Judge, case: Case, name: str) -> str:
    """Judges the anomalies in what the clients read.

    An anomaly fails only if the set-up promises to prevent it. Returns the counts, for the report's table.
    """
    histories = case.writing.histories()
    total = sum(len(history.reads) for history in histories)
    if not case.writing.reader:
        return ""
    if not case.writing.reader.reads:
        judge.inconclusive(f"{name}: reads", f"no read from {case.writing.leader} succeeded")
        return ""

    reads: dict[Anomaly, list[Read]] = {kind: [] for kind in Anomaly}
    for history in histories:
        for kind, read in find_anomalies(history):
            reads[kind].append(read)

    proxies = {client.endpoint.name for client in case.writing.clients if client.endpoint.is_proxy}
    promised = case.replication.prevents if case.replication else frozenset()
    for kind, text in _ANOMALIES.items():
        subject = f"{name}: {text}"
        clients = sorted({read.client for read in reads[kind]})
        observation = f"{len(reads[kind])} of {total} reads" + (
            f", by {' and '.join(clients)}" if clients else ""
        )
        if kind is Anomaly.IMPOSSIBLE_READ and not clients and kind not in case.required:
            continue
        # A proxy may send reads to a replica, for which the database's promise does not hold.
        is_only_through_proxies = bool(clients) and proxies.issuperset(clients)
        if kind in case.required or (kind in promised and not is_only_through_proxies):
            source = "the plan requires" if kind in case.required else "the set-up promises"
            rule = f"there are no {text}"
            observation = f"{observation}; {source} that there are none"
            remedy = _READ_REMEDY if kind is Anomaly.STALE_READ else case.remedies.data_loss
            judge.that(
                not clients,
                subject,
                seen=observation,
                rule=rule,
                remedy=remedy,
                name=name,
                code=str(kind),
            )
        else:
            judge.passed(subject, f"{observation}; the set-up does not promise to prevent them")

    return (
        "; ".join(f"{len(reads[kind])} {kind}" for kind in _ANOMALIES if reads[kind])
        or f"0 in {total} reads"
    )
