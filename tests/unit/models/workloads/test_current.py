"""When a check waits for the workloads that it reads."""

from datetime import UTC, datetime
from functools import partial
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.models.workloads import inventory
from pytest_k8sha.models.workloads.model import Inventory, Workload


def ready_status(is_ready):
    return {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready)}]}


def state(*, pod=True, node=True, budget=True, created="2020-01-01T00:00:00Z"):
    """A StatefulSet with one pod, its budget and its node. The arguments say which of them are ready."""
    meta = {"name": "db", "namespace": "shop"}
    owner = {"kind": "StatefulSet", "uid": "1", "controller": True}
    stateful_set = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": meta | {"uid": "1", "creationTimestamp": created},
        "spec": {"replicas": 1},
        "status": {"readyReplicas": int(pod)},
    }
    return Inventory(
        workloads=[Workload(stateful_set)],
        pods=[{"metadata": meta | {"ownerReferences": [owner]}, "status": ready_status(pod)}],
        budgets=[{"metadata": meta, "status": {"expectedPods": 1, "currentHealthy": int(budget)}}],
        nodes=[{"metadata": {"name": "node-1"}, "status": ready_status(node)}],
    )


@pytest.fixture
def read(monkeypatch):
    """Returns the state that a check gets, if the cluster goes through the given states."""
    cluster = SimpleNamespace(name="east", snapshot=Snapshot(None), is_read_only=False)
    current = partial(inventory.current, cluster, [], waited={}, were_ready={})

    def read(*states, after_fault=True):
        remaining = iter(states)
        monkeypatch.setattr(inventory, "read", lambda *_: next(remaining, states[-1]))
        if after_fault:
            cluster.snapshot.forget()
        return current()

    return read


def test_new_workloads_are_waited_for_at_first_and_after_a_fault(read):
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    starting = state(pod=False, created=now)
    ready = state(created=now)

    assert read(starting, ready, after_fault=False) is ready
    assert read(starting, ready, after_fault=False) is starting
    assert read(starting, ready) is ready


@pytest.mark.parametrize("disrupted", ["pod", "node", "budget"])
def test_what_was_ready_before_a_fault_is_waited_for(read, disrupted):
    ready = read(state())

    assert read(state(**{disrupted: False}), ready) is ready


@pytest.mark.parametrize("first_reader", ["read-only check", "experiment"])
def test_an_experiment_waits_for_recovery_from_an_earlier_fault(monkeypatch, first_reader):
    cluster = SimpleNamespace(name="east", snapshot=Snapshot(None), is_read_only=False)
    states = [state(), state(node=False), state()]
    monkeypatch.setattr(inventory, "read", lambda *_: states.pop(0))
    were_ready = {}
    broken_workloads = BrokenWorkloads(were_ready)

    if first_reader == "experiment":
        broken_workloads.healthy(cluster, [])
    else:
        inventory.current(cluster, [], {}, were_ready)

    assert broken_workloads.healthy(cluster, []).nodes == state().nodes


def test_what_was_not_ready_before_a_fault_is_not_waited_for(read):
    broken = read(state(pod=False))

    assert read(broken, state()) is broken


def test_what_was_deleted_is_not_waited_for(read):
    read(state())
    empty = Inventory()

    assert read(empty, state()) is empty


def test_what_was_ready_is_remembered_while_a_check_reads_other_namespaces(read):
    ready = read(state())
    read(Inventory())

    assert read(state(pod=False), ready) is ready


def test_what_does_not_recover_is_reported_and_waited_for_once(read, monkeypatch):
    monkeypatch.setattr(inventory, "SETTLE", 0.2)
    read(state())
    broken = state(pod=False)

    assert read(broken) is broken
    assert read(broken, state()) is broken


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize("becomes_ready", [True, False])
def test_a_read_only_run_polls_only_the_new_workload(monkeypatch, becomes_ready):
    """The whole cluster is read before and after the wait, however long that takes."""
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    first = state(pod=False, created=now)
    last = state(pod=becomes_ready, created=now)
    full_reads = [first, last]
    monkeypatch.setattr(inventory, "read", lambda *_: full_reads.pop(0))
    polls = []

    def list_objects(namespace, *, fields):
        polls.append((namespace, fields))
        latest = first if len(polls) < 3 else last
        return [latest.workloads[0].obj]

    client = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=list_objects))
    cluster = SimpleNamespace(snapshot=Snapshot(None), client=client, is_read_only=True)

    assert inventory.settled(cluster) is last
    assert set(polls) == {("shop", "metadata.name=db")}
    assert (len(polls) == 3) is becomes_ready
