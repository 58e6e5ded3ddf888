"""A fault inside another needs no ready pods, and the outermost one answers for the steady state of both."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.calls.engine import experiment_of
from pytest_k8sha.experiments.calls.fault import CallFault
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Target
from pytest_k8sha.experiments.faults.experiment import Experiment, NotRecovered, running_on
from pytest_k8sha.experiments.faults.faults import pod_fault_spec
from pytest_k8sha.experiments.faults.spec import experiment_spec

pytestmark = pytest.mark.usefixtures("fake_clock")


class StoppingEngine:
    """Stops the pod ``name``. Its workload is steady while none of the pods ``peers`` is down."""

    def __init__(self, name, down, peers, *, returns=True):
        self.name = name
        self.down = down
        self.peers = peers
        self.returns = returns

    def resolve(self, _):
        return Candidates((Target("Pod", self.name, "shop"),), 3, "pods")

    def risks(self, *_):
        return {}

    def steady(self, _):
        return Observation(self.down.isdisjoint(self.peers), f"down: {sorted(self.down)}")

    def inject(self, _):
        self.down.add(self.name)

    def observe(self, _):
        return Observation(self.name in self.down, "observed")

    def lasts(self, _):
        return True

    def recover(self, _):
        if self.returns:
            self.down.discard(self.name)


def cluster_named(name):
    state = SimpleNamespace(made=True)
    return SimpleNamespace(name=name, ceiling=Impact.DISRUPT, state=state, injected_faults=[])


def stop(pod, down, peers=("db-0", "db-1"), cluster="east", **options):
    spec = pod_fault_spec(pod, "stop", ["shop"], [pod])
    engine = StoppingEngine(pod, down, peers, **options)
    return Experiment(cluster_named(cluster), spec, engine, within=object()).running()


def test_two_members_of_one_workload_are_down_together():
    down = set()

    with stop("db-0", down), stop("db-1", down):
        assert down == {"db-0", "db-1"}

    assert down == set()


def test_an_error_in_the_inner_block_undoes_both():
    down = set()

    with pytest.raises(ZeroDivisionError), stop("db-0", down), stop("db-1", down):
        raise ZeroDivisionError

    assert down == set()
    assert running_on(cluster_named("east")) == []


def test_a_pod_of_another_workload_that_never_returns_is_reported_by_the_outermost_fault():
    down = set()
    inner = stop("web-0", down, peers=["web-0"], returns=False)

    with pytest.raises(NotRecovered, match="web-0"), stop("db-0", down), stop("db-1", down), inner:
        pass


def test_a_pod_must_return_while_calls_are_broken(monkeypatch):
    monkeypatch.setattr(Experiment, "_lock", lambda _: nullcontext())
    proxy = SimpleNamespace(
        callers=lambda _: [{"metadata": {"name": "web-0", "namespace": "shop"}}],
        injected=lambda _: nullcontext(),
        sync=lambda: None,
    )
    calls = experiment_of(cluster_named("east"), proxy, [CallFault.parse("web -> db refuse")])

    with calls.running():
        inner = stop("web-0", set(), peers=["web-0"], returns=False)
        with pytest.raises(NotRecovered, match="web-0"), inner:
            pass


def test_a_node_fault_between_two_pod_faults_does_not_wait_for_the_outer_ones_workload():
    down = set()
    spec = experiment_spec("lose-node", "stop", nodes={"names": ["worker"]})
    engine = StoppingEngine("worker", down, ["worker"])
    node = Experiment(cluster_named("east"), spec, engine, within=object()).running()

    with stop("db-0", down), node, stop("db-1", down):
        pass

    assert down == set()


def test_a_workload_may_be_removed_after_it_has_recovered_from_an_inner_fault():
    web = set()

    with stop("db-0", set()):
        with stop("web-0", web, peers=["web-0"]):
            pass
        web.add("web-0")


def test_a_fault_on_another_cluster_does_not_excuse_an_unhealthy_workload():
    with stop("db-0", set()), pytest.raises(Inconclusive, match="db-1"):
        with stop("db-0", {"db-1"}, cluster="west"):
            pytest.fail("a degraded workload got a fault")
