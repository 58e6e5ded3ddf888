"""What is made of the answers of etcd's members, of certificates, and of goals."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.availability.control_plane import (
    certificates,
    etcd,
)
from pytest_k8sha.clusters.kube.etcd import EtcdMember, Status
from pytest_k8sha.clusters.kube.transport.tls_handshake import Certificate, HandshakeResult
from pytest_k8sha.clusters.providers.base import Listener
from pytest_k8sha.core import durations
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes import control_plane_thresholds
from pytest_k8sha.systems.etcd import member_checks
from tests import detection

NOW = datetime(2026, 6, 1, tzinfo=UTC)


def three(*, learners: int = 0, count: int = 3) -> list[etcd.Look]:
    """Members that agree; the last ``learners`` only learn."""
    members = [
        EtcdMember(f"{n + 1:x}", f"member-{n}", n >= count - learners, (f"https://c{n}",))
        for n in range(count)
    ]
    return [
        etcd.Look(
            n,
            f"https://c{n}",
            Status(
                f"{n + 1:x}",
                "1",
                "3.6.1",
                2,
                9,
                10 * 2**20,
                2**20,
                100 * 2**20,
                members[n].learner,
                (),
            ),
            list(members),
            [],
        )
        for n in range(count)
    ]


def bad(found: list[etcd.Look], judge: object) -> list[str]:
    return [f"{one.subject}: {one.seen}" for one in judge(found) if one.is_failed]  # type: ignore[operator]


def test_a_running_learner_is_to_be_promoted_and_is_asked_only_for_its_status() -> None:
    """etcd refuses the other requests on a learner."""
    *voters, learner = three(count=4, learners=1)
    client = SimpleNamespace(urls=[learner.url], status=lambda _: learner.status)

    findings = member_checks.judge_members([*voters, *etcd.look(client)])

    (failure,) = (finding for finding in findings if finding.is_failed)
    assert failure.code == "member-is-learner"
    assert "etcdctl member promote 4" in failure.remedy


def test_three_that_agree_are_well() -> None:
    """Three voting members of one mind, with room, keep all three rules."""
    assert bad(three(), member_checks.judge_members) == []
    assert bad(three(), etcd.judge_voters) == []
    assert bad(three(), member_checks.judge_space) == []


@pytest.mark.parametrize(
    ("change", "value"),
    [
        ({"leader": "0"}, "leader"),
        ({"leader": "2"}, "2"),
        ({"errors": ("etcdserver: mvcc: full",)}, "etcdserver: mvcc"),
    ],
)
def test_one_that_disagrees_is_named(change: dict[str, object], value: str) -> None:
    """A member without a leader, with another one, or with errors breaks the rule."""
    found = three()
    found[2].status = replace(found[2].status, **change)  # type: ignore[type-var]
    (result,) = (
        one for one in member_checks.judge_members(found) if one.subject == "etcd member 2 at c2"
    )
    assert (result.verdict, result.code, value in result.seen) == (
        Verdict.FAILED,
        "member-unhealthy",
        True,
    )


def test_silence_and_another_list_are_reported() -> None:
    """A member that does not answer, and one that knows other members, are named."""
    found = three()
    found[1] = etcd.Look(1, "https://c1", problem="refused")
    found[2].members = found[2].members[:2]
    results = list(member_checks.judge_members(found))
    assert detection.codes(results) == [
        "member-unhealthy",
        "member-unreachable",
        "member-unhealthy",
    ]
    assert ("etcd member 1" in results[1].subject, "refused" in results[1].seen) == (True, True)


def test_a_member_that_never_started() -> None:
    """A learner that never started is in the list and nowhere else."""
    found = three(count=2)
    for one in found:
        one.members.append(EtcdMember("ff", "", True, ()))
    assert detection.failures(member_checks.judge_members(found)) == [
        ("etcd member ff", "member-not-started")
    ]


@pytest.mark.parametrize(
    ("count", "learners", "ok"),
    [(1, 0, False), (2, 0, False), (3, 0, True), (3, 1, False), (4, 0, False), (5, 0, True)],
)
def test_learners_and_even_numbers_do_not_count(count: int, learners: int, ok: bool) -> None:
    """Three or five that vote; a learner is none, and a fourth adds no tolerance."""
    assert (bad(three(count=count, learners=learners), etcd.judge_voters) == []) is ok


def test_an_alarm_and_a_nearly_full_store() -> None:
    """An alarm is told of the member that raised it, and 80 % of the quota is too much."""
    found = three()
    found[0].alarms = [("2", "NOSPACE")]
    found[2].status = replace(found[2].status, size=80 * 2**20)  # type: ignore[type-var]
    problems = bad(found, member_checks.judge_space)
    assert [text.partition(" at ")[0] for text in problems] == ["etcd member 1", "etcd member 2"]
    assert "NOSPACE" in problems[0]
    assert "above 80%" in problems[1]


def test_unreadable_alarms_are_open() -> None:
    """Without a quorum members tell their status, and no alarms. One of them that does speaks for all."""
    found = three()
    for one in found:
        one.alarms, one.problem = None, "etcdserver: request timed out"
    assert [one.verdict for one in member_checks.judge_space(found)] == [Verdict.INCONCLUSIVE] * 3
    found[1].alarms = []
    assert [one.verdict for one in member_checks.judge_space(found)] == [Verdict.PASSED] * 3


def certificate(begins: timedelta, ends: timedelta) -> HandshakeResult:
    listener = Listener("etcd", 1, "127.0.0.1", 2379)
    return HandshakeResult(listener, Certificate("CN=etcd", NOW + begins, NOW + ends))


@pytest.mark.parametrize(
    ("begins", "ends", "verdict"),
    [(-1, 30, "passed"), (-1, 29.99, "failed"), (-400, -1, "failed"), (1, 400, "failed")],
)
def test_a_certificate_is_valid_for_long_enough(begins: float, ends: float, verdict: str) -> None:
    """Thirty days are enough, a moment less is not; neither is one that has expired or is not valid yet."""
    judge = Judge()
    answer = certificate(timedelta(days=begins), timedelta(days=ends))
    certificates.judge_validity(
        judge, [answer], NOW.timestamp(), control_plane_thresholds.seconds("30d")
    )
    assert [str(finding.verdict) for finding in judge.findings] == [verdict]


def test_a_program_that_does_not_answer_leaves_it_open() -> None:
    """No handshake is no pass; only a kubelet that this machine does not reach is passed over."""
    judge = Judge()
    answers = [
        HandshakeResult(Listener("etcd", 0, "127.0.0.1", 1), problem="refused"),
        HandshakeResult(
            Listener("kubelet", -1, "10.0.0.1", 10250, node="a"), problem="no answer within 2 s"
        ),
    ]
    certificates.judge_validity(judge, answers, NOW.timestamp(), 1.0)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert [str(f.verdict) for f in judge.findings] == ["inconclusive", "not evaluated"]


@given(st.integers(0, 10**5), st.sampled_from(sorted(durations.SECONDS)))
def test_a_time_is_read_with_its_unit(number: int, unit: str) -> None:
    """A number with a unit is so many of them; the same number without one is refused."""
    assert control_plane_thresholds.seconds(f"{number}{unit}") == number * durations.SECONDS[unit]
    with pytest.raises(UsageError, match="has no unit"):
        control_plane_thresholds.seconds(str(number))


def test_goals_are_named() -> None:
    """What is given takes the place of a default; an unknown name is told with those that there are."""
    found = control_plane_thresholds.read(["election=3s", "certificate = 60d"])
    assert (found["election"], found["certificate"]) == (3.0, 60 * 86400.0)
    assert found["takeover"] == 25.0
    for wrong in ("elections=3s", "election"):
        with pytest.raises(UsageError, match="allowed: "):
            control_plane_thresholds.read([wrong])
