"""The fixtures. All of them need `_k8sha`, except `eventually`, which touches no cluster.

Their docstrings are shown to users by ``pytest --fixtures``. pytest loads this module in every run, also in those
that use no cluster, so the fixtures import what they need when they are called.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from pytest_k8sha import Helm
    from pytest_k8sha.api.chaos import Chaos
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.core.model import Run
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.backups.plan import RestorePlan
    from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment
    from pytest_k8sha.experiments.federation.engines import FederationEngine
    from pytest_k8sha.experiments.federation.plan import FederationPlan
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.models.fleet.overview import Overview
    from pytest_k8sha.models.tenants.guests.model import Guest
    from pytest_k8sha.models.tenants.tenant import Tenant
    from pytest_k8sha.plugin.fixture_support.fixture_helpers import Applier, Diagnostics
    from pytest_k8sha.plugin.options import Options
    from pytest_k8sha.plugin.session import Session


@pytest.fixture(scope="session")
def _k8sha(request: pytest.FixtureRequest) -> Session:
    """Activates the plugin, and returns its session."""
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
    """The identity of this run: its ``id``, ``owner`` and ``expires``, and the ``labels`` of everything that it
    creates.

    For example::

        def test_the_namespace_belongs_to_the_run(cluster, namespace, run):
            labels = cluster.get(f"namespace/{namespace}")["metadata"]["labels"]
            assert run.labels.items() <= labels.items()
    """
    return _k8sha.folder.run


@pytest.fixture(scope="session")
def k8sha_options(_k8sha: Session) -> Options:
    """The plugin's options from the command line and the ini file, with their defaults.

    For example::

        def test_the_selected_namespaces_exist(cluster, k8sha_options):
            for name in k8sha_options.namespaces:
                assert cluster.resource("v1", "Namespace").find(name)
    """
    return _k8sha.options


@pytest.fixture(scope="session")
def fleet(_k8sha: Session) -> Fleet:
    """All clusters of the run, by name: ``fleet["east"]`` is a `pytest_k8sha.Cluster`. The test runs once.

    For example::

        def test_all_clusters_have_one_version(fleet):
            versions = {cluster.capabilities.version for cluster in fleet.values()}
            assert len(versions) == 1
    """
    return _k8sha.fleet


@pytest.fixture(scope="module")
def fleet_overview(_k8sha: Session) -> Overview:
    """The status of every cluster, including those that cannot be reached. It only reads.

    It is read again for each file, because tests in another file may have stopped clusters.

    For example::

        def test_every_cluster_responds(fleet_overview):
            for status in fleet_overview.statuses:
                assert status.is_reachable, f"{status.name}: {status.failure}"
    """
    from pytest_k8sha.api.overview import look

    return look(_k8sha.fleet)


@pytest.fixture(scope="session")
def federation_plan(_k8sha: Session) -> FederationPlan:
    """What the clusters of the fleet share, from ``--k8sha-federation``; the default plan if no file is given.

    `k8sha schema federation` lists its keys.

    For example::

        def test_replicas_must_move_within_ten_minutes(federation_plan):
            assert federation_plan.rto <= 600
    """
    return _k8sha.federation


@pytest.fixture(scope="session")
def federation_engine(_k8sha: Session, fleet: Fleet) -> FederationEngine:
    """The engine of the federation plan, which applies objects to every cluster of the fleet.

    For example::

        def test_the_engine_reaches_every_cluster(federation_engine, fleet):
            assert set(federation_engine.members()) == set(fleet)
    """
    from pytest_k8sha.experiments.federation.hub import HubEngine

    engine = _k8sha.engines[_k8sha.federation.engine](fleet)
    if isinstance(engine, HubEngine):
        engine.plan = _k8sha.federation
    return engine


@pytest.fixture(scope="session")
def failover(
    _k8sha: Session, fleet: Fleet, tmp_path_factory: pytest.TempPathFactory
) -> DrillEnvironment:
    """The clusters and the mechanism of the failover plan. Without a plan, the test is not evaluated.

    ``failover.mechanism.switch("west")`` moves the service, and
    `pytest_k8sha.experiments.failover.scenarios.scenarios` tests that under traffic. `k8sha schema failover`
    lists the keys of the plan.

    For example::

        def test_the_primary_serves_and_a_standby_is_ready(failover):
            status = failover.mechanism.status()
            assert status.active == failover.primary
            assert status.ready
    """
    from pytest_k8sha.core.errors import NotEvaluated
    from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment

    if _k8sha.failover_plan is None:
        remedy = (
            "--k8sha-failover FILE; see `k8sha schema failover`, or try `k8sha failover example`"
        )
        raise NotEvaluated("no failover plan is specified", remedy=remedy)

    return DrillEnvironment.open(fleet, _k8sha.failover_plan, tmp_path_factory.mktemp("failover"))


@pytest.fixture(scope="session")
def cluster(_k8sha: Session, _k8sha_target: str) -> Cluster:
    """One cluster, used as its administrator. The test runs once on each selected cluster.

    For example::

        def test_the_cluster_has_nodes(cluster):
            assert cluster.resource("v1", "Node").list()
    """
    return _k8sha.cluster(_k8sha_target)


@pytest.fixture
def namespace(_k8sha: Session, cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[str]:
    """The name of a new namespace for this test, ready for pods. It is deleted after the test.

    For example::

        def test_a_new_namespace_has_no_pods(cluster, namespace):
            assert not cluster.resource("v1", "Pod").list(namespace)
    """
    from pytest_k8sha.plugin.fixture_support.fixture_helpers import fresh_namespace
    from pytest_k8sha.plugin.fixture_support.running_test import KEY

    name = request.config.stash[KEY].name_for(request.node)
    yield from fresh_namespace(_k8sha, cluster, request.node, name)


@pytest.fixture(scope="session")
def tenants(_k8sha: Session, cluster: Cluster) -> list[Tenant]:
    """The tenants of this cluster: those in the fleet file, created once per run, or else two new ones.

    For example::

        def test_no_developer_lists_the_nodes(tenants):
            for tenant in tenants:
                assert not tenant.developer.may("list", "nodes")
    """
    return _k8sha.tenants(cluster)


@pytest.fixture(scope="session")
def tenant(tenants: list[Tenant]) -> Tenant:
    """The first tenant of this cluster, with its personas ``admin``, ``developer``, ``viewer`` and ``workload``.

    For example::

        def test_viewers_cannot_read_secrets(tenant):
            assert not tenant.viewer.may("get", "secrets", namespace=tenant.namespace)
    """
    return tenants[0]


@pytest.fixture(scope="session")
def neighbour(tenants: list[Tenant]) -> Tenant:
    """The second tenant of this cluster. If it has only one, the test is not evaluated.

    For example::

        def test_the_neighbours_pods_are_hidden(tenant, neighbour):
            assert not tenant.admin.may("list", "pods", namespace=neighbour.namespace)
    """
    if len(tenants) < 2:
        from pytest_k8sha.core.errors import NotEvaluated

        raise NotEvaluated(
            "needs two tenants, and this cluster has one",
            remedy="declare a second in the fleet file",
        )
    return tenants[1]


@pytest.fixture(scope="session")
def guests(_k8sha: Session, cluster: Cluster) -> list[Guest]:
    """The tenants of this cluster that have their own API server. Without one, the test is not evaluated.

    See docs/tenancy-models.md.

    For example::

        def test_each_guest_has_its_namespace_on_the_host(cluster, guests):
            for guest in guests:
                assert cluster.resource("v1", "Namespace").find(guest.namespace)
    """
    declared = _k8sha.guests(cluster)
    if declared:
        return declared
    from pytest_k8sha.core.errors import NotEvaluated

    raise NotEvaluated("no tenant is a guest cluster", remedy="declare one in the fleet file")


@pytest.fixture(scope="session")
def restore_plan(_k8sha: Session, cluster: Cluster) -> RestorePlan:
    """How this cluster is backed up and restored, from ``--k8sha-restore`` or the fleet file; otherwise the default
    plan.

    `k8sha schema restore` lists its keys.

    For example::

        def test_the_plan_names_an_impact_analysis(restore_plan):
            if restore_plan.bia is None:
                pytest.skip("the restore plan has no business impact analysis")
            assert restore_plan.bia.exists()
    """
    return _k8sha.restore_plan(cluster)


@pytest.fixture(scope="session")
def private_folder(_k8sha: Session, cluster: Cluster) -> Path:
    """A folder (0700) for sensitive files, such as a snapshot with all Secrets. It is deleted after the run.

    For example::

        def test_the_secrets_can_be_exported(cluster, private_folder):
            secrets = cluster.resource("v1", "Secret").list("kube-system")
            (private_folder / "secrets.json").write_text(json.dumps(secrets))
    """
    from pytest_k8sha.core.model import nonce

    folder = _k8sha.folder.private / nonce(cluster.name)
    folder.mkdir(mode=0o700)
    return folder


@pytest.fixture
def scratch(_k8sha: Session, cluster: Cluster) -> Iterator[Cluster]:
    """An empty local cluster to restore the contents of `cluster` into. It is deleted after the test.

    It is sealed: its API server calls no webhook and no aggregated API.

    For example::

        def test_the_scratch_cluster_is_another_one(cluster, scratch):
            assert scratch.capabilities.uid != cluster.capabilities.uid
    """
    from pytest_k8sha.plugin.fixture_support.fixture_helpers import further_cluster

    yield from further_cluster(_k8sha, cluster.name)


@pytest.fixture
def judge(_k8sha: Session, request: pytest.FixtureRequest) -> Judge:
    """Collects the findings of a test, one for each subject. The verdict of the test follows from them.

    For example::

        def test_every_node_takes_pods(cluster, judge):
            for node in cluster.resource("v1", "Node").list():
                is_cordoned = node["spec"].get("unschedulable", False)
                judge.that(not is_cordoned, node["metadata"]["name"], seen=f"cordoned: {is_cordoned}")
    """
    from pytest_k8sha.plugin.item_state import judge_of

    return judge_of(request.node)


@pytest.fixture
def invariant(_k8sha: Session, request: pytest.FixtureRequest) -> Callable[..., Any]:
    """A decorator for a function whose assertions must hold after the test, even if the test fails.

    The function is repeated until they hold, for at most 5 s; ``@invariant(within=30)`` allows longer. With the marker
    ``k8sha_search``, it is called after each run, and the search reports the smallest fault that violates it.

    The search is inconclusive if the function raises an error other than a failed assertion, a violation does not occur
    again, a fault on a write affects no call, or the test states the invariant after its requests. If an invariant
    stays violated, the search reports the first violation and ends.

    Faults also affect the counts that the test reads before its request, and the output lists the runs that end there.
    To avoid them, read the counts from the service that stores them.

    A fixture can state an invariant too. Without a search, it is checked once, after the test function.

    For example::

        def test_no_pod_is_left(cluster, namespace, invariant):
            @invariant
            def the_namespace_is_empty():
                assert not cluster.resource("v1", "Pod").list(namespace)
    """
    from pytest_k8sha.plugin.searches.invariants import invariants_of

    return invariants_of(request.node).add


@pytest.fixture
def apply(_k8sha: Session, cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Applier]:
    """Applies dictionaries, files, folders or charts with server-side apply, and deletes the objects after the test.

    Objects without a namespace go into the test's own `namespace`.

    For example::

        def test_the_settings_are_stored(cluster, apply):
            apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "shop"}, "data": {"colour": "red"}})
            assert cluster.get("configmap/shop")["data"] == {"colour": "red"}
    """
    from pytest_k8sha.plugin.fixture_support.fixture_helpers import Applier

    with Applier(_k8sha, cluster, request) as applier:
        yield applier


@pytest.fixture(scope="session")
def helm(_k8sha: Session, cluster: Cluster) -> Helm:
    """Installs real Helm releases. Each is removed after the test or the fixture that installed it.

    See docs/charts.md.

    For example::

        def test_the_chart_upgrades(helm):
            release = helm.install("chart", replicas=1)
            release.upgrade(replicas=2)
            release.rollback()
    """
    from pytest_k8sha.clusters.kube.changes import DEPLOYMENT_TOOLS
    from pytest_k8sha.plugin.fixture_support.release_context import ReleaseContext

    clients = {system.name: client for system, client in DEPLOYMENT_TOOLS.part("client").items()}
    client: Helm = clients["Helm"](ReleaseContext(_k8sha, cluster))
    return client


@pytest.fixture
def diagnostics(_k8sha: Session, cluster: Cluster, request: pytest.FixtureRequest) -> Diagnostics:
    """Collects the state of the test's namespaces, or of the given ones, as text by section and without secrets.

    When a test fails, the terminal shows the log of the least healthy pod on each cluster that it used. A pod that got
    a request or a forwarded port comes first.

    For example::

        def test_the_state_of_the_system_namespace(diagnostics):
            for section, lines in diagnostics("kube-system").items():
                print(section, lines)
    """
    from pytest_k8sha.plugin.fixture_support.fixture_helpers import Diagnostics

    return Diagnostics(cluster, request.node)


@pytest.fixture
def availability(_k8sha: Session, request: pytest.FixtureRequest) -> Callable[..., Probe]:
    """Starts a probe that measures the outages of a service during a block, like `pytest_k8sha.availability`.

    The test fails unless the objective is met. For a Service, use `pytest_k8sha.Cluster.traffic`.

    The probe's process is journalled, and its samples are stored next to the record. In a test that uses `chaos`,
    the objective of the marker ``chaos`` is the default.

    For example::

        def test_the_api_server_stays_up(cluster, availability):
            with availability(pytest_k8sha.apiread(cluster), rate=10, objective="downtime <= 5s"):
                cluster.faults.freeze("kube-scheduler")  # the fault that must cause no outage
                cluster.faults.thaw("kube-scheduler")
    """
    from pytest_k8sha.plugin.fixture_support.fixture_helpers import prober
    from pytest_k8sha.plugin.fixture_support.running_test import KEY

    return prober(_k8sha, request.config.stash[KEY].test, request)


@pytest.fixture
def chaos(
    _k8sha: Session,
    cluster: Cluster,
    judge: Judge,  # noqa: ARG001 - it makes the verdict follow from the findings
    request: pytest.FixtureRequest,
) -> Chaos:
    """Runs Chaos Mesh manifests and other experiment files, in the test's namespace and under its traffic.

    See docs/chaos-mesh.md.

    For example::

        def test_the_api_survives_a_restart_of_the_scheduler(chaos, cluster, availability):
            with availability(pytest_k8sha.apiread(cluster), rate=10, objective="downtime <= 30s"):
                chaos.run("restart-scheduler.yaml")
    """
    from pytest_k8sha.api.chaos import chaos_on
    from pytest_k8sha.plugin.fixture_support import chaos_arguments
    from pytest_k8sha.plugin.fixture_support.running_test import KEY

    test = request.config.stash[KEY].test
    test.chaos.wanted = chaos_arguments.read(request.node)  # a fixture may have added the marker
    return chaos_on(cluster, test)


@pytest.fixture(scope="session")
def eventually() -> Callable[..., Any]:
    """Calls a function until it returns a true value, and returns that. Raises `WaitTimeout` after the timeout.

    For example::

        def test_a_namespace_gets_the_root_certificate(cluster, namespace, eventually):
            config_maps = cluster.resource("v1", "ConfigMap")
            eventually(lambda: config_maps.find("kube-root-ca.crt", namespace), timeout=30)
    """
    from functools import partial

    from pytest_k8sha.core.assertions.truth import is_true
    from pytest_k8sha.core.wait import eventually as wait

    return partial(wait, accept=is_true)
