"""An instance without leader election beside others that renew the Lease."""

from __future__ import annotations

from pytest_k8sha.checks.availability.control_plane.leader_election import judge_flags
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge


def test_one_scheduler_of_three_without_leader_election() -> None:
    """That one is named. The default is to elect, and the last flag counts."""
    flags = {
        "a": [],
        "b": ["--leader-elect=false"],
        "c": ["--leader-elect=false", "--leader-elect"],
    }
    pods = [
        {
            "metadata": {
                "name": f"kube-scheduler-{member}",
                "labels": {"component": "kube-scheduler"},
            },
            "spec": {"containers": [{"command": ["kube-scheduler", *words]}]},
        }
        for member, words in flags.items()
    ]
    judge = Judge()
    judge_flags(judge, pods)
    assert [(f.subject, f.verdict) for f in judge.findings] == [
        ("Pod kube-system/kube-scheduler-b", Verdict.FAILED)
    ]


def test_a_static_pod_with_the_labels_of_kops() -> None:
    """It has k8s-app instead of component."""
    metadata = {
        "name": "x",
        "labels": {"k8s-app": "kube-scheduler"},
        "ownerReferences": [{"kind": "Node"}],
    }
    judge = Judge()
    judge_flags(
        judge,
        [{"metadata": metadata, "spec": {"containers": [{"args": ["--leader-elect=false"]}]}}],
    )
    assert [finding.code for finding in judge.findings] == ["leader-election-disabled"]
