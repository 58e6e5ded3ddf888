"""The remedy for volumes in a lost zone depends on whether the workload has members elsewhere."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.whatif import findings
from pytest_k8sha.whatif.outcomes import Cause, Scenario, ScenarioOutcome, WorkloadEffect

QUEUE = Subject(ObjectRef("StatefulSet", "queue", "shop"))


@pytest.mark.parametrize(("before", "after"), [(3, 1), (5, 1), (3, 0), (1, 0)])
def test_only_a_workload_with_members_elsewhere_is_told_to_move_one(before, after):
    cause = Cause("volume-topology", "its volumes are in zone a")
    effect = WorkloadEffect(QUEUE, before, after, after, stateful=True, cause=cause)
    outcome = ScenarioOutcome(Scenario("lose", "zone a", ("node-0",)), effects={QUEUE: effect})
    judge = Judge()

    findings.report(judge, [outcome], [QUEUE], ())

    (finding,) = judge.findings
    assert finding.code == "volume-topology"
    assert finding.variant == ("uneven-volumes" if after else "")
    assert (f"{before - after} of its {before}" in finding.remedy) == bool(after)


@pytest.mark.parametrize("replicas", [1, 2])
def test_only_a_single_member_is_told_to_set_up_replication(replicas):
    cause = Cause("volume-topology", "its volumes are in zone a")
    effect = WorkloadEffect(QUEUE, replicas, 0, 0, stateful=True, cause=cause)
    outcome = ScenarioOutcome(Scenario("lose", "zone a", ("node-0",)), effects={QUEUE: effect})
    judge = Judge()

    findings.report(judge, [outcome], [QUEUE], ())

    (finding,) = judge.findings
    assert (finding.remedy == findings.REMEDIES["volume-topology"]) is (replicas == 1)


@pytest.mark.parametrize("after", [0, 1])
def test_members_get_only_a_preference_while_their_volumes_are_uneven(after):
    """The rollout of a required constraint would leave a member Pending beside its volume."""
    cause = Cause("volume-topology", "its volumes are in zone a")
    effect = WorkloadEffect(QUEUE, 3, after, after, stateful=True, cause=cause)
    outcome = ScenarioOutcome(Scenario("lose", "zone a", ("node-0",)), effects={QUEUE: effect})
    judge = Judge()

    findings.report(judge, [outcome], [QUEUE], ())

    (finding,) = judge.findings
    assert "with ScheduleAnyway" in finding.remedy
    assert "require" not in finding.remedy
