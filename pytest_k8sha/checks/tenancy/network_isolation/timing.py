"""Measures how long the network takes to enforce a single policy. Each policy of a tenant is deleted and recreated
while a connection that depends only on it is probed. The run created these tenants and their policies."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.network_isolation.convergence import (
    CONVERGENCE,
    Enforced,
    probe_timeout_after,
    stopwatch,
)
from pytest_k8sha.checks.tenancy.network_isolation.network_policies import name_unevaluated
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.connections.probing.agnhost import Agent
from pytest_k8sha.experiments.connections.probing.probe_pods import CONTROL
from pytest_k8sha.models.network import policy as written
from pytest_k8sha.models.network import unevaluated
from pytest_k8sha.models.network.connectivity_matrix import Ask, Cell, Expected, Route, promise_for
from pytest_k8sha.models.network.endpoints import UDP, Address, Pod
from pytest_k8sha.models.network.evaluate import Evaluator

if TYPE_CHECKING:
    from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import Table
    from pytest_k8sha.checks.tenancy.network_isolation.survey import Survey
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.network.policy import Policy
    from pytest_k8sha.models.network.rules import Rules

MAX_TIMED_POLICIES = 8
"""The maximum number of policies timed per tenant. The others are only listed."""


@dataclass(frozen=True)
class PolicyTiming:
    """The timing of one policy. ``connection`` depends only on it, and ``towards`` is its effect. ``problem``
    is the reason why a time could not be measured."""

    policy: str
    connection: Cell
    towards: Expected
    written: Enforced | None = None
    removed: Enforced | None = None
    problem: str = ""

    @property
    def late(self) -> list[str]:
        """The changes that the network did not apply while it was observed."""
        changes = (
            ("removed", self.removed, _other(self.towards)),
            ("written", self.written, self.towards),
        )
        return [
            f"{change}: {time}, and {self.connection} was not {towards}"
            for change, time, towards in changes
            if time and time.probes and time.hi is None
        ]

    def rows(self) -> list[dict[str, Any]]:
        """Returns a row of the table "time to enforce" for each change that was made."""
        changes = (
            ("written", self.written, self.towards),
            ("removed", self.removed, _other(self.towards)),
        )
        rows = []
        for change, time, towards in changes:
            if time is None:
                continue

            at_most = None if time.hi is None else round(time.hi, 3)
            rows.append(
                {
                    "policy": self.policy,
                    "change": change,
                    "way": str(self.connection),
                    "until it is": str(towards),
                    "after at least (s)": round(time.lo, 3),
                    "after at most (s)": at_most,
                }
            )
        return rows


@check(
    "TEN-NET-013",
    "Each policy is enforced soon after it is created, and no longer enforced soon after it is deleted",
    severity="medium",
    impact="exercise",
    why="Between the API server's response and the first dropped packet a tenant is open, and nothing reports for "
    "how long.",
    remedy="Check the load of the network plugin's agents, and how many policies and pods each of them handles.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    causes=[Cause("policies-enforced-late")],
)
def check_times(judge: Judge, survey: Survey) -> None:
    """Each tenant policy that the run created is deleted and re-created, while a connection that
    depends only on that policy is tested every 50 ms. Both delays are reported with their error
    bounds. If no connection depends on a policy alone, such as a default-deny policy next to other
    isolating policies, the report says that its delay cannot be measured.
    """
    name_unevaluated(judge, survey)

    time_tenant = partial(_time_tenant, judge, survey)
    rows = []
    for timings in parallel_map(time_tenant, survey.owner, workers=max(1, len(survey.owner))):
        for timed in timings:
            _judge_timing(judge, survey.rules, timed)
            rows += timed.rows()
    judge.table("time to enforce", rows)


def _judge_timing(judge: Judge, rules: Rules, timed: PolicyTiming) -> None:
    subject = f"policy {timed.policy}"
    ref = written.policy_ref(timed.policy)
    if timed.problem:
        judge.inconclusive(subject, timed.problem, about=ref)
        return

    late = "; ".join(timed.late)
    overruling = rules.overruling(timed.connection.source, timed.connection.target, allowed=True)
    if late and overruling:
        # The other policy may be what kept the connection from changing.
        reason = f"{late}; not evaluated: {unevaluated.names(overruling)}"
        judge.inconclusive(subject, reason, about=ref)
        return

    seen = late or f"enforced after {timed.written}"
    judge.that(
        not late, subject, seen=seen, about=ref, code="enforced-late", namespace=ref.namespace
    )
    for change, time in (("enforce", timed.written), ("give up", timed.removed)):
        if time and time.hi is not None:
            # A busy machine may send two probes within a millisecond.
            lo = round(time.lo, 3)
            hi = round(time.hi, 3)
            judge.measure(f"time to {change} {timed.policy}", hi, "s", lo, hi)


def _time_tenant(judge: Judge, survey: Survey, namespace: str) -> list[PolicyTiming]:
    """Times a tenant's policies one at a time, because all the others must stay in effect."""
    policies = [policy for policy in survey.rules.policies if policy.namespace == namespace]
    timings: list[PolicyTiming] = []
    for number, policy in enumerate(sorted(policies, key=str)):
        skip = partial(judge.skipped, f"policy {policy}", about=written.policy_ref(str(policy)))
        if number >= MAX_TIMED_POLICIES:
            skip(f"only {MAX_TIMED_POLICIES} policies of a tenant are timed")
            continue

        decisive = decisive_connection(survey.table, survey.rules, survey.every_node, policy)
        if decisive is None:
            skip("no probed connection depends on this policy alone")
        elif any(timed.late for timed in timings):
            skip("not timed, since another policy of the tenant was not enforced in time")
        else:
            timings.append(_time(survey, policy, *decisive))
    return timings


def decisive_connection(
    table: Table, rules: Rules, nodes: Sequence[Address], policy: Policy
) -> tuple[Cell, Expected] | None:
    """Returns a connection that behaved as expected and would change without this policy, and the policy's effect on
    it. Prefers UDP, where a probe is a single packet."""
    others = [other for other in rules.policies if other is not policy]
    without_policy = Evaluator(others, rules.admin)

    candidates = [cell for cell in table if _can_time(cell) and _touches(cell, policy.namespace)]
    candidates.sort(key=lambda cell: (cell.protocol != UDP, cell.placement != "other node"))
    for cell in candidates:
        expected = table.promises[cell].expected
        if expected is Expected.UNDEFINED or table.works(cell) is not True:
            continue
        if promise_for(without_policy, cell, nodes).expected is _other(expected):
            return cell, expected
    return None


def _can_time(cell: Cell) -> bool:
    """Whether a connection goes straight to a probe pod, or is a DNS query over UDP."""
    return cell.ask is Ask.DNS or (cell.route is Route.POD_IP and cell.ask is Ask.ECHO)


def _touches(cell: Cell, namespace: str) -> bool:
    ends = (cell.source, cell.target)
    return any(isinstance(end, Pod) and end.namespace.name == namespace for end in ends)


def _time(survey: Survey, policy: Policy, connection: Cell, towards: Expected) -> PolicyTiming:
    """Deletes a policy and creates it again, and times both changes on one connection."""
    policies = survey.probes.cluster.resource(written.API_VERSION, "NetworkPolicy")
    agent = Agent(survey.probes.cluster.client, connection.source, CONTROL)
    probe_timeout = probe_timeout_after(survey.lifted.table.seen)

    watch = partial(stopwatch, agent, connection, probe_timeout=probe_timeout, longest=CONVERGENCE)

    try:
        obj = policies.get(policy.name, policy.namespace)
        meta = {
            key: obj["metadata"][key]
            for key in ("name", "labels", "annotations")
            if key in obj["metadata"]
        }
        body = {"metadata": meta, "spec": obj["spec"]}
        try:
            removed = watch(
                lambda: policies.delete(policy.name, policy.namespace), towards=_other(towards)
            )
        finally:
            # Also after an error, so that the tenant gets its policy back.
            recreated = watch(lambda: policies.create(body, policy.namespace), towards=towards)
    except RequestError as error:
        return PolicyTiming(
            str(policy), connection, towards, problem=f"the change could not be watched: {error}"
        )

    timed = PolicyTiming(str(policy), connection, towards, recreated, removed)
    if not timed.late and not (removed.probes and recreated.probes):
        return replace(
            timed,
            problem="a change could not be watched: no probe returned a usable result in time",
        )
    return timed


def _other(expected: Expected) -> Expected:
    if expected is Expected.OPEN:
        return Expected.BLOCKED
    return Expected.OPEN
