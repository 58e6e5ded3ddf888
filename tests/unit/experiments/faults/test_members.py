"""The values that select the members of a fault, in a test and in an experiment file."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest
from pydantic import ValidationError

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.experiments.faults.blocks.members import WorkloadMembers, validate
from pytest_k8sha.experiments.faults.blocks.pods import spec_of
from pytest_k8sha.experiments.faults.leaders import with_role
from pytest_k8sha.experiments.faults.selection import Choice
from pytest_k8sha.experiments.faults.spec import experiment_spec

PODS = [{"metadata": {"name": f"db-{number}", "namespace": "shop"}} for number in range(4)]


def database(members, primaries):
    return SimpleNamespace(namespace="shop", members=lambda: members, primaries=lambda: primaries)


def names(pods):
    return [pod["metadata"]["name"] for pod in pods]


@pytest.mark.parametrize("members", range(1, 8))
def test_a_minority_leaves_a_quorum_and_a_majority_leaves_none(members):
    minority = Choice(count="minority").size(members)
    majority = Choice(count="majority").size(members)

    assert 2 * minority < members <= 2 * (minority + 1)
    assert 2 * (majority - 1) <= members < 2 * majority


@pytest.mark.parametrize("members", ["leeder", "", 0, -1, True, 1.5, []])
def test_a_value_that_selects_nothing_is_refused(members):
    with pytest.raises(UsageError):
        validate(members)


def test_each_shard_has_a_leader():
    shards = [database(["db-0", "db-1"], ["db-1"]), database(["db-2", "db-3"], ["db-2"])]

    assert names(with_role("leader", PODS, shards)) == ["db-1", "db-2"]
    assert names(with_role("followers", PODS, shards)) == ["db-0", "db-3"]


@pytest.mark.parametrize(
    ("primaries", "expected"),
    [(["db-0"], False), ([], False), (["db-0", "db-1"], True), (["db-1"], True)],
)
def test_a_leader_has_a_successor_even_while_it_claims_its_role(primaries, expected):
    databases = [database(["db-0", "db-1"], primaries), database(["db-2"], ["db-2"])]
    workload = WorkloadMembers(None, PODS[0], lambda: databases)

    assert workload.successor_test("leader", ["db-0"])() is expected


def test_a_function_that_raises_under_the_fault_names_no_successor():
    def leader(_):
        raise RuntimeError("the stream has no leader")

    assert not WorkloadMembers(None, PODS[0]).successor_test(leader, ["db-0"])()


@pytest.mark.parametrize(("stopped", "expected"), [("db-1", False), ("db-2", True)])
def test_a_stopped_pod_that_kept_the_label_is_no_successor(monkeypatch, stopped, expected):
    pods = [{**pod, "spec": {}} for pod in PODS]
    cluster = MagicMock()
    cluster.resource().list.return_value = pods[:2]
    outer = MagicMock()
    outer.spec.spec.action = "stop"
    outer.report.targets = [SimpleNamespace(kind="Pod", name=stopped, namespace="shop")]
    monkeypatch.setattr(f"{WorkloadMembers.__module__}.running_on", lambda _: [outer])
    monkeypatch.setattr(WorkloadMembers, "pods", lambda _: pods)

    assert WorkloadMembers(cluster, PODS[0]).successor_test("role=primary", ["db-0"])() is expected


@pytest.mark.parametrize("primaries", [[], ["db-0", "db-1"]])
def test_without_a_single_leader_nothing_is_selected(fake_clock, primaries):
    with pytest.raises(Inconclusive):
        with_role("leader", PODS, [database(["db-0", "db-1"], primaries)])


@pytest.mark.parametrize(
    ("action", "fields"),
    [
        ("freeze", {"loseData": True}),
        ("delete", {"signal": "TERM"}),
        ("signal", {"signal": "USR1"}),
        ("container-kill", {"direction": "ingress"}),
        ("loss", {}),
    ],
)
def test_a_field_that_the_action_would_ignore_is_refused(action, fields):
    with pytest.raises(ValidationError):
        experiment_spec("fault", action, pods={"namespaces": ["shop"]}, **fields)


@pytest.mark.parametrize("options", [{"signal": "TREM"}, {"accept": ["everything"]}])
def test_an_invalid_argument_of_a_test_is_a_usage_error(options):
    with pytest.raises(UsageError, match=next(iter(options))):
        spec_of("kill", "signal", **options)
