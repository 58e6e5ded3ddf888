"""Reads the state of each etcd member, and whether etcd has enough voting members to lose one. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import Etcd, EtcdMember, Status

MIN_VOTERS = 3
"""The minimum number of voting members that tolerates the loss of one
(https://etcd.io/docs/v3.6/faq/#what-is-failure-tolerance)."""


@dataclass
class Look:
    """The response of one member, or the reason why it did not respond. ``place`` is the member's number."""

    place: int
    url: str
    status: Status | None = None
    members: list[EtcdMember] = field(default_factory=list)
    alarms: list[tuple[str, str]] | None = None
    """The alarms of all members; None if this member did not report them."""
    problem: str = ""

    def __str__(self) -> str:
        return f"etcd member {self.place} at {self.url.removeprefix('https://')}"


def look(etcd: Etcd) -> list[Look]:
    """Reads the status, member list and alarms from each member, and performs a linearizable read."""
    replies = []
    for member, url in enumerate(etcd.urls):
        reply = Look(member, url)
        try:
            reply.status = etcd.status(member)
            if not reply.status.learner:  # a learner refuses these requests
                reply.members = etcd.members(member)
                reply.alarms = etcd.alarms(member)
                etcd.healthy(member)
            if not reply.status.quota:
                reply.status = replace(reply.status, quota=etcd.quota(member))
        except K8shaError as error:
            reply.problem = str(error)
        replies.append(reply)
    return replies


def judge_voters(looks: list[Look]) -> Iterator[Finding]:
    """Checks for an odd number of voting members, at least three. A learner does not vote, and an even number adds no
    fault tolerance."""
    members = {m.id: m for reply in looks for m in reply.members}
    voters = sorted(m.name or m.id for m in members.values() if not m.learner)
    learners = sorted(m.name or m.id for m in members.values() if m.learner)
    tolerated = (len(voters) - 1) // 2
    summary = f"{len(voters)} voting: {', '.join(voters)}"
    if learners:
        summary += f"; {len(learners)} non-voting (learner): {', '.join(learners)}"

    even = len(voters) % 2 == 0
    tolerance = f"{tolerated} may be lost"
    if even:
        tolerance = f"{tolerance}, the same as with one member fewer"

    yield Finding.that(
        len(voters) >= MIN_VOTERS and not even,
        ObjectRef.for_name("etcd"),
        f"{summary}; {tolerance}",
        rule=f"{MIN_VOTERS} voting members or more, an odd number, so that one may be lost",
        remedy="add one member at a time as a learner (etcdctl member add --learner), because a voting member that has "
        "not started counts against the quorum; promote the learner (etcdctl member promote) until 3 or 5 "
        "members vote",
        code=f"voting-members:{len(voters)}",
    )
