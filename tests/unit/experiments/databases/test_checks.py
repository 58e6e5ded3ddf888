"""The checks of replicas and Services, and the report of a database without failover."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.stateful import (
    database_leader_loss,
    database_replicas,
    database_replication,
)
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.databases import (
    failover_trial,
    failover_verdict,
    faults,
    pod_database,
)
from pytest_k8sha.experiments.databases.concurrent_writes import ConcurrentWrites
from pytest_k8sha.experiments.databases.failover_trial import Case
from pytest_k8sha.experiments.databases.named import NamedDatabase
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.traffic_thresholds import DEFAULTS
from tests.unit.experiments.databases import fakes
from tests.unit.experiments.databases.fakes import World, primary, replica


@pytest.fixture
def world(monkeypatch):
    monkeypatch.setattr(pod_database, "TABLE_TIMEOUT", 0.1)
    monkeypatch.setattr(database_replication, "MAX_REPLICATION_LAG", 0.1)
    monkeypatch.setattr(failover_trial, "REPLICA_TIMEOUT", 0.1)
    monkeypatch.setattr(failover_trial, "MANAGER_TIMEOUT", 0.1)
    world = World(monkeypatch)
    world.pod("orders-0", primary(), labels={"role": "primary"})
    world.pod("orders-1", replica())
    return world


def run(check, world):
    judge = Judge()
    check(world.discover(), judge)
    assert not any(member.tables for member in world.servers.values() if member)
    return judge.conclude()[0], [finding.code for finding in judge.findings if finding.code]


def test_a_replica_must_receive_a_new_write(world):
    assert run(database_replication.check_replication, world) == (Verdict.PASSED, [])
    world.servers["orders-1"].replicates = False
    assert run(database_replication.check_replication, world) == (
        Verdict.FAILED,
        ["replication-lag"],
    )


def test_a_delayed_replica_is_judged_by_what_it_reports(world, monkeypatch):
    world.pod("orders-2", replica(delayed=True))
    world.servers["orders-2"].replicates = False
    assert run(database_replication.check_replication, world) == (
        Verdict.FAILED,
        ["replication-lag"],
    )
    monkeypatch.setattr(fakes._Session, "replication_problem", lambda _: "")
    assert run(database_replication.check_replication, world) == (Verdict.PASSED, [])


def test_a_delayed_replica_alone_does_not_show_that_writes_arrive(world, monkeypatch):
    world.servers["orders-1"] = replica(delayed=True)
    monkeypatch.setattr(fakes._Session, "replication_problem", lambda _: "")
    assert run(database_replication.check_replication, world) == (Verdict.FAILED, ["no-replica"])


def restart(world, monkeypatch, effect=lambda: None):
    """Returns the verdict of the restart of a replica, and the pods that were deleted."""
    judge, deleted = Judge(), []
    monkeypatch.setattr(database_replicas, "CATCH_UP_TIMEOUT", 0.1)
    monkeypatch.setattr(
        database_replicas, "pod_fault_spec", lambda *arguments, **_: deleted.extend(arguments[3])
    )
    monkeypatch.setattr(database_replicas, "PodsEngine", lambda _: None)
    monkeypatch.setattr(
        database_replicas, "Experiment", lambda *_, **__: SimpleNamespace(run=effect)
    )
    entry = NamedDatabase.model_construct(
        engine="Toy", namespace="shop", name="orders", selector={"app": "orders"}
    )
    database_replicas._restart_replica(world.cluster, world.discover(entry)[0], judge, None)
    return judge.conclude()[0], deleted


def test_the_restarted_replica_is_not_a_delayed_one(world, monkeypatch):
    world.pod("orders-2", replica(delayed=True))
    monkeypatch.setattr(fakes._Session, "replication_problem", lambda _: "")
    assert restart(world, monkeypatch) == (Verdict.PASSED, ["orders-1"])


def test_a_restarted_replica_that_is_no_member_any_more_does_not_pass(world, monkeypatch):
    def rename():
        world.objects["Pod"].pop()
        world.pod("orders-x7k2p", replica())
        world.servers["orders-x7k2p"].replicates = False

    assert restart(world, monkeypatch, rename) == (Verdict.INCONCLUSIVE, ["orders-1"])


@pytest.mark.parametrize(
    ("attached_after", "verdict"), [(2, Verdict.PASSED), (1000, Verdict.FAILED)]
)
def test_a_replica_that_restarts_as_a_primary_must_be_attached_again(
    attached_after, verdict, world, monkeypatch
):
    """OpsTree's operator does so every 30 s. Replication that was started by hand never resumes."""
    answers, primaries = [], pod_database.PodDatabase.primaries
    monkeypatch.setattr(
        pod_database.PodDatabase,
        "primaries",
        lambda db: answers.pop() if answers else primaries(db),
    )
    monkeypatch.setattr(
        database_replicas, "ATTACH_TIMEOUT", 30 if verdict is Verdict.PASSED else 0.1
    )
    two_primaries = [["orders-0", "orders-1"]] * attached_after
    assert restart(world, monkeypatch, lambda: answers.extend(two_primaries)) == (
        verdict,
        ["orders-1"],
    )


def test_a_database_without_members_is_not_one_of_primaries_only(world):
    judge = Judge()
    empty = pod_database.PodDatabase(world.cluster, world.engine, "shop", "misspelt", {})
    database_replicas.check_read_only_replicas([*world.discover(), empty], judge)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_a_ready_replica_that_cannot_be_asked_is_inconclusive(world):
    world.servers["orders-1"].status = None
    assert run(database_replication.check_replication, world) == (Verdict.INCONCLUSIVE, [])
    assert run(database_replicas.check_read_only_replicas, world) == (Verdict.INCONCLUSIVE, [])


def test_a_replica_must_refuse_a_write(world):
    assert run(database_replicas.check_read_only_replicas, world) == (Verdict.PASSED, [])
    world.servers["orders-1"].accepts_writes = True
    assert run(database_replicas.check_read_only_replicas, world) == (
        Verdict.FAILED,
        ["replica-writable"],
    )


def test_a_delayed_replica_is_skipped(world):
    world.pod("orders-2", replica(delayed=True))
    world.servers["orders-2"].replicates = False
    assert run(database_replicas.check_read_only_replicas, world) == (Verdict.PASSED, [])


def test_a_missing_table_is_not_a_refusal(world):
    world.servers["orders-1"].replicates = False
    assert run(database_replicas.check_read_only_replicas, world) == (Verdict.INCONCLUSIVE, [])


@pytest.mark.parametrize(
    ("name", "selector", "endpoints", "verdict"),
    [
        ("orders", {"role": "primary"}, [1], Verdict.PASSED),
        ("orders", {"role": "primary"}, [2], Verdict.FAILED),
        ("orders-rw", {}, [1, 2], Verdict.FAILED),
        ("orders-read", {}, [1, 2], Verdict.PASSED),
        ("orders-read", {"role": "replica"}, [2], Verdict.PASSED),
        ("orders-read", {"role": "replica"}, [1, 2], Verdict.FAILED),
        ("orders-read", {"role": "replica"}, [], Verdict.FAILED),
        ("orders", {}, [1, 2], Verdict.NOT_EVALUATED),
        ("cart-rw", {"app": "cart"}, [], Verdict.NOT_EVALUATED),
    ],
)
def test_services_must_lead_to_the_members_with_their_role(
    world, name, selector, endpoints, verdict
):
    world.add(
        "Service", name, spec={"selector": {"app": "orders", **selector}, "ports": [{"port": 7000}]}
    )
    ready = [{"addresses": [f"10.244.0.{number}"]} for number in endpoints]
    not_ready = {"addresses": ["10.244.0.9"], "conditions": {"ready": False}}
    labels = {"labels": {"kubernetes.io/service-name": name}}
    world.add("EndpointSlice", name, metadata=labels, endpoints=[*ready, not_ready])
    assert run(database_replicas.check_services, world)[0] is verdict


def test_a_database_without_failover_fails_before_any_write_or_fault(world, tmp_path):
    judge = Judge()
    database_leader_loss.lose(
        world.cluster, judge, world.discover(), DEFAULTS["leader"], tmp_path, action=faults.FREEZE
    )
    assert [finding.code for finding in judge.findings] == ["no-failover"]
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("manager", ["pod", "script", "operator", "process"])
def test_anything_that_may_promote_a_replica_leaves_the_answer_to_the_trial(world, manager):
    match manager:
        case "pod":
            world.pod("watcher-0", image="promoter:1", processes=["watch"])
        case "script":
            world.add("ConfigMap", "scripts", data={"run.sh": "exec promoter"})
        case "operator":
            owner = {"apiVersion": "example.com/v1", "kind": "ToyCluster", "name": "orders"}
            world.add("StatefulSet", "orders", metadata={"ownerReferences": [owner]})
        case "process":
            world.processes["orders-0"] |= {"promoter"}
    assert world.discover()[0].replication().failover is None


def test_no_trial_writes_to_a_replica_that_would_accept_it(world, tmp_path):
    world.replication = replace(world.replication, failover=True)
    world.servers["orders-1"] = replica(writable_replica="read_only is OFF")
    judge = Judge()
    database_leader_loss.lose(
        world.cluster, judge, world.discover(), DEFAULTS["leader"], tmp_path, action=faults.FREEZE
    )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert list(tmp_path.iterdir()) == []


def test_a_trial_ends_only_when_the_database_can_fail_over_again(world):
    """Otherwise the next trial would report a group that is one member short as having no failover."""
    world.pod("orders-0", primary("a"))
    world.pod("orders-1", replica("a"))
    [database], before = world.discover(), replace(world.replication, failover=True)
    case = Case(database, None, faults.KILL, guarded=False, replication=before)
    world.replication = replace(before, failover=False)
    assert case.steady().holds is False
    world.replication = before
    assert case.steady().holds is True


@pytest.mark.parametrize("problem", ["lags", "has not started", "is a primary", "has no primary"])
def test_no_fault_is_injected_without_a_primary_and_its_replicas(
    world, monkeypatch, tmp_path, problem
):
    world.replication = replace(world.replication, failover=True)
    pod = world.pod("orders-2", primary() if problem == "is a primary" else replica())
    world.servers["orders-2"].replicates = False
    if problem == "has not started":
        world.servers["orders-2"].status, pod["status"] = None, {"phase": "Pending"}
    if problem == "has no primary":
        world.servers["orders-0"] = replica()
    judge, injected = Judge(), []
    monkeypatch.setattr(database_leader_loss, "RESPONSE_TIMEOUT", 0.1)
    monkeypatch.setattr(
        failover_trial, "run", lambda _cluster, cases, _threshold: injected.extend(cases)
    )
    database_leader_loss.lose(
        world.cluster, judge, world.discover(), DEFAULTS["leader"], tmp_path, action=faults.FREEZE
    )
    assert (judge.conclude()[0], injected, list(tmp_path.iterdir())) == (
        Verdict.INCONCLUSIVE,
        [],
        [],
    )


@pytest.mark.parametrize(
    ("fault", "manager", "replaced", "verdict"),
    [
        (faults.FROM_REPLICAS, "Running", False, Verdict.PASSED),
        (faults.FROM_REPLICAS, "Succeeded", False, Verdict.PASSED),
        (faults.FROM_REPLICAS, "Pending", False, Verdict.INCONCLUSIVE),
        (faults.FROM_REPLICAS, "Running", True, Verdict.INCONCLUSIVE),
        (faults.FROM_API, "Running", True, Verdict.PASSED),
    ],
)
def test_a_partition_does_not_pass_because_no_failover_was_possible(
    world, fault, manager, replaced, verdict
):
    """The primary keeps accepting writes, and no other member takes over."""
    pod = world.pod("watcher-0", image="promoter:1", processes=["watch"])
    if manager != "Running":
        pod["status"] = {"phase": manager}
    writes = ConcurrentWrites(world.discover()[0], Path(), "orders-0")
    writes.lost = lambda _: {}
    replication = replace(world.replication, replaced_if_partitioned=replaced)
    case, judge = (
        Case(world.discover()[0], writes, fault, guarded=False, replication=replication),
        Judge(),
    )
    case.await_replicas()
    case.inject, case.effective, case.resumed = (
        Interval(0, 1),
        Interval(1, 30),
        SimpleNamespace(member="orders-0"),
    )
    failover_verdict.judge_case(judge, case, DEFAULTS["leader"])
    assert judge.conclude()[0] is verdict
