"""The loss of a whole cluster, run by `Experiment` against a provider that records what it is asked."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.faults import JournalledFaults
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive, TransportError, UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.journal import Journal, read
from pytest_k8sha.experiments.faults.engine import Observation
from pytest_k8sha.experiments.faults.engines import cluster as cluster_engine
from pytest_k8sha.experiments.faults.engines.cluster import ClusterEngine, PlannedFault
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Experiment, NotRecovered
from pytest_k8sha.experiments.faults.preflight import Refused
from pytest_k8sha.experiments.faults.spec import experiment_spec

ACCEPTED = {"blastRadius": "100%", "accept": ["outage"]}
FREEZE = experiment_spec("freeze", "freeze", cluster={}, **ACCEPTED)
ONLY_PLANNED = experiment_spec("cut", "kill", cluster={"components": []}, **ACCEPTED)


class Nodes:
    """A provider that can freeze nodes, and the API server on them."""

    is_frozen = False
    has_effect = True

    def freeze_nodes(self):
        self.is_frozen = self.has_effect

    def thaw_nodes(self):
        self.is_frozen = False

    def request(self, method, path, **_):
        if self.is_frozen:
            raise TransportError("timeout", method=method, path=path, cause="no answer")
        return "ok"


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.setattr(cluster_engine, "server_time", lambda _: 1.0)
    nodes = Nodes()
    journal = Journal(tmp_path / "journal.jsonl", run="r1", label="me")
    yield SimpleNamespace(
        name="east",
        ceiling=Impact.DISRUPT,
        state=SimpleNamespace(made=True, provider="kind"),
        provider=SimpleNamespace(faults=lambda _: nodes),
        faults=JournalledFaults("east", nodes, journal, []),
        client=nodes,
        resource=lambda *_: SimpleNamespace(list=list, find=lambda *_: None),
        guard=SimpleNamespace(is_lost=False, uid="u"),
        journal=journal,
        injected_faults=[],
        open_faults=lambda: [e.data["on"] for e in read(tmp_path / "journal.jsonl").open],
    )
    journal.close(clean=True)


def experiment(cluster, spec, planned=None):
    engine = ClusterEngine(cluster, planned) if planned else engine_for(cluster, spec)
    return Experiment(cluster, spec, engine, within=object())


def cut(state, restore=None):
    """A fault of a plan that sets ``state.is_cut``."""
    return PlannedFault(
        lose=lambda: setattr(state, "is_cut", True),
        restore=restore or (lambda: setattr(state, "is_cut", False)),
        undo_spec={"of": "action"},
        is_reachable=lambda: Observation(not state.is_cut, "the path"),
    )


def test_a_frozen_cluster_is_journalled_and_refuses_requests_until_it_is_thawed(cluster):
    with experiment(cluster, FREEZE).running():
        assert cluster.guard.is_lost
        assert cluster.open_faults() == ["all nodes"]

    assert not cluster.guard.is_lost
    assert not cluster.client.is_frozen
    assert cluster.open_faults() == []


def test_a_freeze_without_effect_is_inconclusive(cluster, fake_clock):
    cluster.client.has_effect = False

    with pytest.raises(Inconclusive, match="still answers"):
        experiment(cluster, FREEZE).run()


def test_a_cluster_that_someone_else_thaws_makes_the_experiment_inconclusive(cluster):
    with pytest.raises(Inconclusive, match="ended before"), experiment(cluster, FREEZE).running():
        cluster.client.thaw_nodes()


def test_a_file_must_accept_the_outage(cluster):
    spec = experiment_spec("freeze", "freeze", cluster={}, blastRadius="100%")

    with pytest.raises(Refused, match="outage"):
        experiment(cluster, spec).run()


def test_a_provider_that_cannot_freeze_is_refused(cluster):
    cluster.provider.faults = lambda _: object()

    with pytest.raises(UsageError, match="cannot stop a whole cluster"):
        experiment(cluster, FREEZE).run()


def test_the_injection_of_a_planned_fault_is_timed_without_the_journal(cluster, monkeypatch):
    state = SimpleNamespace(is_cut=False)
    journalled_at = []
    intent = cluster.journal.intent

    def timed_intent(*arguments, **details):
        number = intent(*arguments, **details)
        journalled_at.append(clock.now())
        return number

    monkeypatch.setattr(cluster.journal, "intent", timed_intent)

    with experiment(cluster, ONLY_PLANNED, {"path": cut(state)}).running() as running:
        assert state.is_cut
        assert journalled_at[0] <= running.report.injected[0]

    assert not state.is_cut
    assert cluster.open_faults() == []


def test_a_planned_fault_that_cannot_be_undone_stays_in_the_journal(cluster, fake_clock):
    def fail():
        raise EnvironmentFailure("the firewall refuses")

    planned = {"path": cut(SimpleNamespace(is_cut=False), restore=fail)}

    with pytest.raises(NotRecovered, match="the firewall refuses"):
        experiment(cluster, FREEZE, planned).run()

    assert not cluster.client.is_frozen
    assert cluster.open_faults() == ["path of east"]
