"""A rehearsal does not pass on a copy that lacks the objects which decide it."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.whatif.change import rehearsal as change_rehearsal
from pytest_k8sha.whatif.change.pruning import Pruning
from pytest_k8sha.whatif.change.states import Rehearsal, State
from pytest_k8sha.whatif.checks import rehearsed_changes
from pytest_k8sha.whatif.unread_resources import NEW_PODS, withhold_passes


def without(resource):
    return ClusterSnapshot("prod", "v1.34.0", "", unread={resource: "403 Forbidden"})


def test_a_passed_workload_is_skipped_and_a_failed_one_still_fails():
    web = ObjectRef("Deployment", "web", "shop", "apps/v1")
    cache = ObjectRef("Deployment", "cache", "shop", "apps/v1")
    judge = Judge()
    judge.passed(web)
    judge.failed(cache, "it stays Pending")

    withhold_passes(judge, without("resourcequotas"), NEW_PODS)

    assert {finding.object: finding.verdict for finding in judge.findings} == {
        web: Verdict.NOT_EVALUATED,
        cache: Verdict.FAILED,
        ObjectRef.for_name("resourcequotas"): Verdict.INCONCLUSIVE,
    }


@pytest.mark.parametrize(
    ("check", "resource", "expected"),
    [
        (rehearsed_changes.judge_acceptance, "resourcequotas", Verdict.INCONCLUSIVE),
        (rehearsed_changes.judge_endpoints, "deployments.apps", Verdict.INCONCLUSIVE),
        (rehearsed_changes.judge_deletions, "statefulsets.apps", Verdict.INCONCLUSIVE),
        (rehearsed_changes.judge_rollouts, "deployments.apps", Verdict.INCONCLUSIVE),
        (rehearsed_changes.judge_rollouts, "issuers.cert-manager.io", Verdict.PASSED),
    ],
)
def test_a_change_without_effect_passes_only_if_the_deciding_kinds_were_read(
    check, resource, expected
):
    state = State(without(resource), Rules([]))
    judge = Judge()

    check(judge, Rehearsal(state, state, Pruning("", [], [])))

    assert judge.conclude()[0] is expected


def test_without_replica_sets_a_change_is_inconclusive_before_a_copy_starts(monkeypatch):
    monkeypatch.setattr(change_rehearsal.reader, "read", lambda *_: without("replicasets.apps"))
    cluster = SimpleNamespace(snapshot=None, name="east")

    with pytest.raises(Inconclusive, match="replicasets"):
        change_rehearsal.rehearse_manifests(cluster, rendered=[], base=None, journal=None)
