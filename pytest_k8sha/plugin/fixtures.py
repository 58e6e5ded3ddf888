"""The fixtures. All of them need `_k8sha`, except `eventually`, which touches no cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.fleet import Fleet
    from pytest_k8sha.core.model import Run
    from pytest_k8sha.disaster_recovery.backup.plan import Plan
    from pytest_k8sha.disaster_recovery.failover.scenarios.environment import DrillEnvironment
    from pytest_k8sha.disaster_recovery.multicluster.engines import FederationEngine
    from pytest_k8sha.disaster_recovery.multicluster.federation import Plan as FederationPlan
    from pytest_k8sha.disaster_recovery.multicluster.overview import Overview
    from pytest_k8sha.faults.probes.availability import Probe
    from pytest_k8sha.plugin.chaos_fixture import Chaos
    from pytest_k8sha.plugin.fixture_helpers import Applier, Diagnostics
    from pytest_k8sha.plugin.options import Options
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.tenancy.guests.model import Guest
    from pytest_k8sha.rules.tenancy.tenant import Tenant


@pytest.fixture(scope="session")
def _k8sha(request: pytest.FixtureRequest) -> Session:
    from pytest_k8sha.plugin.activation import activate

    return activate(request.config)


@pytest.fixture(scope="session")
def _k8sha_target(request: pytest.FixtureRequest, _k8sha: Session) -> str:
    """The name of the cluster that a test runs on; parametrised over the selected clusters."""
    name = getattr(request, "param", None)
    if name is not None:
        return str(name)
    if len(_k8sha.names) == 1:
        return _k8sha.names[0]

    from pytest_k8sha.core.errors import UsageError

    problem = "a test that requests `cluster` by getfixturevalue cannot run on several clusters"
    remedy = "take `cluster` as an argument of the test, or use `fleet`"
    raise UsageError(problem, value=", ".join(_k8sha.names), remedy=remedy)


@pytest.fixture(scope="session")
def run(_k8sha: Session) -> Run:
    """The run: ``id``, ``owner``, ``expires`` and the ``labels`` that everything it creates carries."""
    return _k8sha.folder.run


@pytest.fixture(scope="session")
def k8sha_options(_k8sha: Session) -> Options:
    """The options of the command line and the ini file, with their defaults."""
    return _k8sha.options


@pytest.fixture(scope="session")
def fleet(_k8sha: Session) -> Fleet:
    """All clusters of the run: ``fleet["east"]`` is a `pytest_k8sha.Cluster`."""
    return _k8sha.fleet


@pytest.fixture(scope="module")
def fleet_overview(_k8sha: Session) -> Overview:
    """A read-only overview of all clusters, including unreachable ones. It is read again for each file, because tests
    in another file may have stopped clusters."""
    from pytest_k8sha.suites.failover.fleet import look

    return look(_k8sha.fleet)


@pytest.fixture(scope="session")
def federation_plan(_k8sha: Session) -> FederationPlan:
    """What the clusters of the fleet share (see `k8sha schema federation`); the default plan if no file is given."""
    return _k8sha.federation


@pytest.fixture(scope="session")
def federation_engine(_k8sha: Session, fleet: Fleet) -> FederationEngine:
    """The engine of the federation plan, which applies objects to every cluster of the fleet."""
    from pytest_k8sha.disaster_recovery.multicluster.hub import HubEngine

    engine = _k8sha.engines[_k8sha.federation.engine](fleet)
    if isinstance(engine, HubEngine):
        engine.plan = _k8sha.federation
    return engine


@pytest.fixture(scope="session")
def failover(
    _k8sha: Session, fleet: Fleet, tmp_path_factory: pytest.TempPathFactory
) -> DrillEnvironment:
    """The environment of the failover plan (see `k8sha schema failover`). ``failover.mechanism.switch("west")`` moves
    the service, and `pytest_k8sha.disaster_recovery.failover.scenarios.scenarios` tests that under traffic."""
    from pytest_k8sha.core.errors import NotEvaluated
    from pytest_k8sha.disaster_recovery.failover.scenarios.environment import DrillEnvironment

    if _k8sha.failover_plan is None:
        remedy = (
            "--k8sha-failover FILE; see `k8sha schema failover`, or try `k8sha failover example`"
        )
        raise NotEvaluated("no failover plan is specified", remedy=remedy)

    return DrillEnvironment.open(fleet, _k8sha.failover_plan, tmp_path_factory.mktemp("failover"))


@pytest.fixture(scope="session")
def cluster(_k8sha: Session, _k8sha_target: str) -> Cluster:
    """One cluster, used as its administrator. The test runs once on each selected cluster."""
    return _k8sha.cluster(_k8sha_target)


@pytest.fixture
def namespace(_k8sha: Session, cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[str]:
    """The name of a new namespace of this test, ready for pods; it is deleted afterwards."""
    from pytest_k8sha.plugin.fixture_helpers import fresh_namespace

    yield from fresh_namespace(_k8sha, cluster, request.node)


@pytest.fixture(scope="session")
def tenants(_k8sha: Session, cluster: Cluster) -> list[Tenant]:
    """The tenants of this cluster: those in the fleet file, created once per run, or else two new ones."""
    return _k8sha.tenants(cluster)


@pytest.fixture(scope="session")
def tenant(tenants: list[Tenant]) -> Tenant:
    """The first tenant of this cluster."""
    return tenants[0]


@pytest.fixture(scope="session")
def neighbour(tenants: list[Tenant]) -> Tenant:
    """The second tenant of this cluster."""
    if len(tenants) < 2:
        from pytest_k8sha.core.errors import NotEvaluated

        raise NotEvaluated(
            "needs two tenants, and this cluster has one",
            remedy="declare a second in the fleet file",
        )
    return tenants[1]


@pytest.fixture(scope="session")
def guests(_k8sha: Session, cluster: Cluster) -> list[Guest]:
    """The tenants of this cluster that have their own API server; see docs/tenancy-models.md."""
    declared = _k8sha.guests(cluster)
    if declared:
        return declared
    from pytest_k8sha.core.errors import NotEvaluated

    raise NotEvaluated("no tenant is a guest cluster", remedy="declare one in the fleet file")


@pytest.fixture(scope="session")
def restore_plan(_k8sha: Session, cluster: Cluster) -> Plan:
    """The restore plan of this cluster (see `k8sha schema restore`); the default plan if no file is given."""
    return _k8sha.restore_plan(cluster)


@pytest.fixture(scope="session")
def private_folder(_k8sha: Session, cluster: Cluster) -> Path:
    """A folder (0700) for sensitive files, such as a snapshot with all Secrets. It is deleted after the run."""
    from pytest_k8sha.core.model import nonce

    folder = _k8sha.folder.private / nonce(cluster.name)
    folder.mkdir(mode=0o700)
    return folder


@pytest.fixture
def scratch(_k8sha: Session, cluster: Cluster) -> Iterator[Cluster]:
    """An empty local cluster to restore the contents of `cluster` into. It is deleted after the test."""
    from pytest_k8sha.plugin.fixture_helpers import further_cluster

    yield from further_cluster(_k8sha, cluster.name)


@pytest.fixture
def judge(_k8sha: Session, request: pytest.FixtureRequest) -> Judge:
    """Collects the findings of a test by subject; the verdict of the test follows from them."""
    from pytest_k8sha.plugin.item_state import judge_of

    return judge_of(request.node)


@pytest.fixture
def apply(_k8sha: Session, cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Applier]:
    """``apply(manifests_or_paths, namespace=…)``: server-side apply; the objects are deleted after the test.

    Objects without a namespace go into the test's own `namespace`.
    """
    from pytest_k8sha.plugin.fixture_helpers import Applier

    with Applier(_k8sha, cluster, request) as applier:
        yield applier


@pytest.fixture
def diagnostics(_k8sha: Session, cluster: Cluster, request: pytest.FixtureRequest) -> Diagnostics:
    """``diagnostics()``: the state of the test's namespaces as text by section, without secrets."""
    from pytest_k8sha.plugin.fixture_helpers import Diagnostics

    return Diagnostics(cluster, request.node)


@pytest.fixture
def availability(_k8sha: Session, request: pytest.FixtureRequest) -> Callable[..., Probe]:
    """``with availability("http://…", rate=20, objective="downtime <= 5s") as probe:`` - like
    `pytest_k8sha.availability`. The probe's process is journalled, and its samples are stored next to the record. In a
    test that uses `chaos`, the objective of the marker ``chaos`` is the default."""
    from pytest_k8sha.plugin.fixture_helpers import prober

    return prober(_k8sha, request)


@pytest.fixture
def chaos(_k8sha: Session, cluster: Cluster, judge: Judge, request: pytest.FixtureRequest) -> Chaos:
    """The experiments of the marker ``chaos``, or the test's own. ``chaos.run(probe)`` runs them while a probe sends
    requests to the service, and checks its measurements; see docs/fault-injection.md."""
    from pytest_k8sha.plugin.chaos_fixture import chaos_of

    return chaos_of(
        request.node, cluster, judge, _k8sha.faults, compare=_k8sha.options.chaos_control
    )


@pytest.fixture(scope="session")
def eventually() -> Callable[..., Any]:
    """``eventually(probe, timeout=30)``: calls ``probe`` until it returns something true (see `core.wait`)."""
    from pytest_k8sha.core.wait import eventually as wait

    return wait
