"""Checks the state of etcd: the health of each member, their agreement, and the free space. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.control_plane.etcd import Look, judge_voters, look
from pytest_k8sha.core import commands
from pytest_k8sha.extension import Cause, Finding, ObjectRef, check

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge

NEARLY_FULL = 0.8
"""The share of its quota at which a store counts as nearly full. At 100 % etcd raises NOSPACE and rejects writes until
an operator compacts, defragments and disarms the alarm (https://etcd.io/docs/v3.6/op-guide/maintenance/#space-quota).
The etcd mixin alerts at 80 % in one rule and at 95 % in another."""

_MIB = 2**20
_MEMBER_RULE = "each member of etcd answers, votes, and reports the same leader and the same members as the others"


def answered(looks: list[Look]) -> bool:
    """Returns whether any member returned its status. If none did, this machine cannot reach etcd."""
    return any(reply.status for reply in looks)


@check(
    "AVL-ETC-001",
    "Every member of etcd answers and votes, and all members agree on the leader and the member list",
    severity="critical",
    impact="observe",
    why="A member that lags, is isolated or is dead goes unnoticed until the next member fails, and then etcd "
    "accepts no write.",
    remedy="Check the member that the finding names; replace a member that cannot be repaired.",
    controls=control_sets.REDUNDANCY,
    requires=["etcd:reachable"],
    causes=[
        Cause(
            "etcd-unhealthy", "broken", "etcd of {object} has an unhealthy member", object="cluster"
        )
    ],
)
def check_members(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reads the status, the member list and the alarms of each etcd member, and makes a
    quorum read on it. It also fails for a member that is in the member list, and has never started
    or does not respond, and for a learner, which does not vote.
    """
    members = look(cluster.etcd)
    if judge.control(answered(members), "a member of etcd reports its status"):
        judge.add(judge_members(members))


def judge_members(looks: list[Look]) -> Iterator[Finding]:
    """Checks that each member responds, serves a quorum read, votes, and agrees on the leader and the member list."""
    leaders = {reply.status.leader for reply in looks if reply.status}
    member_lists = {_member_ids(reply) for reply in looks if reply.members}
    for reply in looks:
        problems = _member_problems(reply, leaders, lists_differ=len(member_lists) > 1)
        subject = ObjectRef.for_name(str(reply))
        summary = "; ".join(problems) or _describe(reply)
        remedy = "read the log of that etcd; compare `etcdctl endpoint status --cluster` with `etcdctl member list`"
        code = "member-unreachable" if reply.problem else "member-unhealthy"
        if reply.status and reply.status.learner and not problems:
            yield _learner(subject, reply.status.member)
            continue

        yield Finding.that(
            not problems, subject, summary, rule=_MEMBER_RULE, remedy=remedy, code=code
        )

    # An endpoint without a status is reported above, and may be any of the listed members.
    if all(reply.status for reply in looks):
        yield from _judge_absent_members(looks)


def _learner(subject: ObjectRef, member_id: str) -> Finding:
    promote = commands.command("etcdctl member promote {}", member_id)
    return Finding.failed(
        subject,
        "it runs as a learner, which does not vote",
        rule=_MEMBER_RULE,
        remedy=f"when it has caught up with the leader, run `{promote}` against a voting member",
        code="member-is-learner",
    )


def _member_ids(reply: Look) -> frozenset[str]:
    return frozenset(member.id for member in reply.members)


def _member_problems(reply: Look, leaders: set[str], *, lists_differ: bool) -> list[str]:
    """Describes the problems of one member. ``leaders`` has the leader that each member reports."""
    problems = [reply.problem] if reply.problem else []
    status = reply.status
    if not status:
        return problems

    problems += [f"it reports: {text}" for text in status.errors]
    if status.leader == "0":
        problems.append("it has no leader")
    elif len(leaders) > 1:
        other_leaders = ", ".join(sorted(leaders - {status.leader}))
        problems.append(f"it follows {status.leader}, and others {other_leaders}")

    if lists_differ and reply.members:
        names = ", ".join(member.name or member.id for member in reply.members)
        problems.append(f"its member list differs: {names}")
    return problems


def _judge_absent_members(looks: list[Look]) -> Iterator[Finding]:
    """Reports each member that is in a member list, and did not return its status."""
    answering = {reply.status.member for reply in looks if reply.status}
    listed = {member.id: member for reply in looks for member in reply.members}
    for member in listed.values():
        if member.id in answering:
            continue

        if member.name:
            urls = ", ".join(member.client_urls) or "it"
            reason = f"there is no answer at {urls}"
            code = "member-not-answering"
        else:  # a member has no name until it has started
            reason = "it never started"
            code = "member-not-started"

        role = " as a learner" if member.learner else ""
        remove = commands.command("etcdctl member remove {}", member.id)
        yield Finding.failed(
            ObjectRef.for_name(f"etcd member {member.name or member.id}"),
            f"it is in the list of members{role}, and {reason}",
            rule=_MEMBER_RULE,
            remedy=f"start it; if it is lost permanently, take a snapshot and run `{remove}`",
            code=code,
        )


def _describe(reply: Look) -> str:
    status = reply.status
    assert status is not None  # noqa: S101 - a member without a status has a problem
    if status.leader == status.member:
        role = "leader"
    elif status.learner:
        role = "learner"
    else:
        role = "follower"
    return f"{status.version}, {role} in term {status.term}, index {status.index}"


@check(
    "AVL-ETC-002",
    "etcd has three or more voting members, and an odd number of them",
    severity="high",
    impact="observe",
    why="A cluster of two members loses its quorum with either of them, and a learner does not vote: neither adds "
    "redundancy.",
    remedy="Run three or five voting members, in different zones. Add one at a time, as a learner first.",
    controls=control_sets.REDUNDANCY,
    requires=["etcd:reachable"],
    causes=[
        Cause(
            "etcd-member-count",
            "loss",
            "etcd of {object} has too few voting members, or an even number",
            object="cluster",
            absorbs=["etcd-failover-fails"],
        )
    ],
)
def check_voters(cluster: ConnectedCluster, judge: Judge) -> None:
    """Learners do not count as voting members."""
    members = look(cluster.etcd)
    if judge.control(
        any(member.members for member in members), "a member of etcd returns the member list"
    ):
        judge.add(judge_voters(members))


@check(
    "AVL-ETC-003",
    "etcd raises no alarm, and no member has nearly used up its storage quota",
    severity="critical",
    impact="observe",
    why="An etcd without space rejects every write: no pod is replaced and no Lease renewed until an operator "
    "frees space.",
    remedy="Take a snapshot, compact, defragment one member at a time, and disarm the alarm; then find the objects "
    "that filled the store.",
    controls=control_sets.CAPACITY,
    requires=["etcd:reachable"],
    causes=[
        Cause(
            "etcd-out-of-space",
            "broken",
            "etcd of {object} has an alarm or is nearly full",
            object="cluster",
        )
    ],
)
def check_space(cluster: ConnectedCluster, judge: Judge) -> None:
    """The database size must be below 80% of the quota. If a member reports no quota, etcd's
    default of 2 GiB is assumed.

    A member that does not respond is skipped; AVL-ETC-001 reports it. If no member returns the
    alarms, the check cannot pass.

    To see what happens when etcd is full, run an experiment with `action: fill`. It needs a local
    cluster with a small quota, such as `etcd-args=quota-backend-bytes=33554432`. An existing
    cluster is never filled.
    """
    members = look(cluster.etcd)
    if judge.control(answered(members), "a member of etcd reports its status"):
        judge.add(judge_space(members))


def judge_space(looks: list[Look]) -> Iterator[Finding]:
    """Checks that no alarm is raised and that each store is below `NEARLY_FULL` of its quota (2 GiB by default)."""
    active_alarms = {(member, alarm) for reply in looks for member, alarm in reply.alarms or ()}
    alarms_known = any(reply.alarms is not None for reply in looks)
    for reply in looks:
        subject = ObjectRef.for_name(str(reply))
        if reply.status is None:
            yield Finding.skipped(subject, f"it does not answer (see AVL-ETC-001): {reply.problem}")
            continue

        status = reply.status
        # A member that reports no quota has etcd's default. A negative one disables the limit.
        quota = status.quota or 2 * 2**30
        alarms = [alarm for member, alarm in sorted(active_alarms) if member == status.member]
        problems = [f"the alarm {alarm} is raised" for alarm in alarms]
        share = max(status.size / quota, 0.0)
        usage = f"{status.size / _MIB:.1f} of {quota / _MIB:.0f} MiB ({share:.0%}), {status.in_use / _MIB:.1f} in use"
        if quota < 0:
            usage = f"{status.size / _MIB:.1f} MiB, and the quota is disabled"
        if share >= NEARLY_FULL:
            problems.append(f"{usage}: above {NEARLY_FULL:.0%}")
        if not (problems or alarms_known):
            reason = f"{usage}; no member reports whether an alarm is raised: {reply.problem}"
            yield Finding.inconclusive(subject, reason)
            continue

        yield Finding.that(
            not problems,
            subject,
            "; ".join(problems) or usage,
            rule=f"no alarm is raised and less than {NEARLY_FULL:.0%} of the quota is used",
            remedy="take a snapshot; run etcdctl compact REVISION, then etcdctl defrag on one member at a time (it "
            "blocks that member), then etcdctl alarm disarm; find what fills it (apiserver_storage_objects), and "
            "raise --quota-backend-bytes up to 8 GiB",
            code="etcd-alarm:" + ",".join(alarms) if alarms else "etcd-quota-nearly-full",
        )
