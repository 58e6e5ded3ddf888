"""Faults of kind clusters take effect, and can be undone.

A separate process creates the two clusters of this module. The last test kills it, and deletes them.
"""

import signal
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.tenancy.network_isolation.network import cross_tenant, same_tenant
from pytest_k8sha.checks.tenancy.network_isolation.survey import survey
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import NotEvaluated, RequestError, UsageError, WaitTimeout
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.network.connectivity_matrix import Route
from pytest_k8sha.models.tenants.template import establish
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Elsewhere

SCHEDULER = "kube-scheduler"


@pytest.fixture(scope="module")
def other_run(engine, images, tmp_path_factory):
    """A run in another process, which creates both clusters in parallel."""
    folder = tmp_path_factory.mktemp("other-run")
    try:
        yield Elsewhere.make(folder, images.order("east", nodes=2), images.order("west", nodes=1))
    finally:
        kind_clusters.clear(folder)


@pytest.fixture(scope="module")
def east(other_run):
    """The cluster that gets the faults. It has a control plane node and a worker."""
    return other_run.fleet["east"]


@pytest.fixture(scope="module")
def west(other_run):
    """A cluster with a single node."""
    return other_run.fleet["west"]


@contextmanager
def healed_afterwards(cluster):
    try:
        yield cluster.faults
    finally:
        cluster.faults.heal()
        eventually(lambda: api_responds(cluster), what="the API server responds", timeout=120)


@pytest.fixture(scope="class")
def faults(east):
    """The faults of ``east``. They are undone after the class, or after a test that is in no class."""
    with healed_afterwards(east) as faults:
        yield faults


def kind_name(cluster):
    return cluster.state.details["cluster"]


def node_names(cluster):
    """Returns the names of the nodes, with the control plane node first."""
    return cluster.state.details["nodes"]


def api_responds(cluster):
    try:
        return bool(cluster.client.get("/version"))
    except RequestError:
        return False


class LeaseReader:
    def __init__(self, cluster, name, namespace):
        self.leases = cluster.resource("coordination.k8s.io/v1", "Lease")
        self.name = name
        self.namespace = namespace

    def spec(self):
        return self.leases.get(self.name, self.namespace)["spec"]

    def renew_time(self):
        return self.spec()["renewTime"]

    def is_renewed_within(self, seconds):
        before = eventually(self.renew_time, what="the Lease can be read", timeout=seconds)
        try:
            eventually(
                lambda: self.renew_time() != before, what="the Lease is renewed", timeout=seconds
            )
        except WaitTimeout:
            return False
        return True


class TestParallelCreation:
    def test_each_cluster_has_its_own_identity(self, east, west):
        assert kind_name(east) != kind_name(west)
        assert east.state.kubeconfig != west.state.kubeconfig
        assert east.capabilities.uid != west.capabilities.uid

    def test_each_cluster_has_its_own_node_containers(self, engine, east, west):
        assert len(engine.nodes(kind_name(east))) == 2
        assert len(engine.nodes(kind_name(west))) == 1


@pytest.fixture(scope="module")
def single_node_survey(west):
    """The connectivity of two isolated tenants on one node."""
    template = bundled("fixtures", "tenants", "good")
    tenants = [
        establish(west, TenantSpec(name=nonce(prefix), template=template)) for prefix in ("a", "b")
    ]
    return survey(west, tenants, routes=(Route.POD_IP, Route.SERVICE_IP))


class TestSingleNodeNetwork:
    @pytest.fixture(params=[same_tenant, cross_tenant], ids=["same tenant", "cross tenant"])
    def result(self, request, single_node_survey):
        check = request.param
        judge = Judge()
        check(judge, single_node_survey)
        return judge

    def test_isolated_tenants_pass(self, result):
        assert result.conclude()[0] is Verdict.PASSED, result.findings

    def test_traffic_between_nodes_is_not_evaluated(self, west, result):
        (finding,) = [
            finding for finding in result.findings if finding.subject == "ways to another node"
        ]

        assert finding.verdict is Verdict.NOT_EVALUATED
        assert node_names(west)[0] in finding.seen

    def test_no_connection_is_recorded_as_crossing_nodes(self, single_node_survey):
        placements = {cell.placement for cell in single_node_survey.table}

        assert placements <= {"same node", "outside"}


class TestStoppedComponent:
    def test_stop_ends_only_the_named_component(self, faults):
        faults.stop(SCHEDULER)

        assert faults.running(SCHEDULER) == ()
        assert faults.running("kube-controller-manager") == (0,)

    def test_stop_is_idempotent(self, faults):
        faults.stop(SCHEDULER)

        faults.stop(SCHEDULER)

        assert faults.running(SCHEDULER) == ()

    def test_start_brings_the_component_back(self, faults):
        faults.stop(SCHEDULER)

        faults.start(SCHEDULER)

        assert faults.running(SCHEDULER) == (0,)

    def test_start_is_idempotent(self, faults):
        faults.start(SCHEDULER)

        faults.start(SCHEDULER)

        assert faults.running(SCHEDULER) == (0,)


def test_a_killed_api_server_serves_the_same_cluster_after_a_restart(east, faults):
    uid = east.capabilities.uid
    faults.kill("kube-apiserver")
    assert not api_responds(east)

    faults.start("kube-apiserver")

    eventually(lambda: api_responds(east), what="the API server responds", timeout=180)
    namespaces = east.resource("v1", "Namespace")
    kube_system = eventually(lambda: namespaces.get("kube-system"), what="reads work", timeout=60)
    assert kube_system["metadata"]["uid"] == uid


@pytest.fixture(scope="module")
def scheduler_lease(east):
    lease = LeaseReader(east, SCHEDULER, "kube-system")
    assert lease.is_renewed_within(120), "the scheduler must lead before the fault"
    return lease


class TestLeaderIdentity:
    def test_the_holder_of_a_lease_belongs_to_a_member(self, east, scheduler_lease):
        holder = scheduler_lease.spec()["holderIdentity"]

        assert east.faults.member_of(holder) == 0

    def test_an_unknown_host_belongs_to_no_member(self, east):
        assert east.faults.member_of("unknown_1234") is None


@pytest.fixture(scope="module")
def freeze(east, scheduler_lease):
    """Freezes and thaws the scheduler, and records its state before, during and after the fault."""
    with healed_afterwards(east) as faults:
        before = SimpleNamespace(halted=faults.halted(SCHEDULER))

        faults.freeze(SCHEDULER)
        during = SimpleNamespace(
            running=faults.running(SCHEDULER),
            halted=faults.halted(SCHEDULER),
            # One renewal may have been in flight, so only a second one counts.
            renews=scheduler_lease.is_renewed_within(5) and scheduler_lease.is_renewed_within(5),
        )

        faults.thaw(SCHEDULER)
        after = SimpleNamespace(
            halted=faults.halted(SCHEDULER), renews=scheduler_lease.is_renewed_within(120)
        )

    return SimpleNamespace(before=before, during=during, after=after)


class TestFrozenLeader:
    def test_it_is_halted_only_during_the_fault(self, freeze):
        assert not freeze.before.halted
        assert freeze.during.halted
        assert not freeze.after.halted

    def test_its_process_still_exists(self, freeze):
        assert freeze.during.running == (0,)

    def test_it_does_not_renew_its_lease_until_it_is_thawed(self, freeze):
        assert not freeze.during.renews
        assert freeze.after.renews


@pytest.fixture(scope="module")
def node_loss(east, engine):
    """Kills the worker, and heals the cluster. Each is done twice, because both must be idempotent."""
    _, worker = node_names(east)
    lease = LeaseReader(east, worker, "kube-node-lease")
    loss = SimpleNamespace(renew_time_before=lease.renew_time())

    with healed_afterwards(east) as faults:
        faults.stop_heartbeat(worker)
        faults.stop_heartbeat(worker)
        loss.running = {node.name: node.running for node in engine.nodes(kind_name(east))}
        loss.cluster_is_alive = east.provider.alive(east.state)

        faults.heal()
        loss.renew_time_after = lease.renew_time()

    return loss


class TestLostNode:
    def test_only_its_container_stops(self, east, node_loss):
        control_plane, worker = node_names(east)

        assert node_loss.running == {control_plane: True, worker: False}

    def test_the_cluster_counts_as_alive_so_that_it_can_be_healed(self, node_loss):
        assert node_loss.cluster_is_alive

    def test_healing_waits_for_the_heartbeat_of_the_kubelet(self, node_loss):
        assert node_loss.renew_time_after != node_loss.renew_time_before

    @pytest.mark.usefixtures("node_loss")
    def test_the_healed_node_runs_pods(self, east, images):
        _, worker = node_names(east)
        namespace = east.create_namespace("healed")

        pod = kind_clusters.pod(east, namespace, images.probe, ["pause"], node=worker, timeout=180)

        assert pod["spec"]["nodeName"] == worker
        assert pod["status"]["phase"] == "Running"


class TestInvalidTarget:
    def test_an_unknown_node_is_refused_with_the_list_of_nodes(self, faults):
        with pytest.raises(UsageError, match="worker"):
            faults.stop_heartbeat("unknown")

    def test_the_only_control_plane_node_is_not_stopped(self, east, faults):
        control_plane, _ = node_names(east)

        with pytest.raises(NotEvaluated, match="the only control plane"):
            faults.stop_heartbeat(control_plane)

    def test_a_misspelt_component_is_refused_with_a_suggestion(self, faults):
        with pytest.raises(UsageError, match="did you mean 'kube-scheduler'"):
            faults.stop("kube-schedular")

    def test_an_unknown_member_is_refused(self, faults):
        with pytest.raises(UsageError, match="no such member"):
            faults.stop("etcd", 1)


def test_recovery_deletes_both_clusters_of_a_killed_run(other_run, engine, east, west):
    """This must be the last test, because the others need the clusters."""
    volumes = {
        *kind_clusters.volumes(engine, kind_name(east)),
        *kind_clusters.volumes(engine, kind_name(west)),
    }
    assert len(volumes) >= 2
    other_run.program.signal(signal.SIGKILL)
    other_run.program.wait(30)

    (recovery,) = kind_clusters.recovered(other_run.base)

    assert recovery.remains == []
    assert sorted(recovery.removed) == ["cluster east", "cluster west"]
    assert kind_clusters.containers(engine, kind_name(east)) == []
    assert kind_clusters.containers(engine, kind_name(west)) == []
    assert kind_clusters.remaining(engine, volumes) == set()
