"""Snapshots and restores of etcd on a real control plane, including interrupted and refused restores."""

import dataclasses
import json
import signal
import sys
from base64 import b64encode
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path
from types import SimpleNamespace

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Spoil
from pytest_k8sha.clusters.cleanup.recover import recover
from pytest_k8sha.clusters.kube import etcd as kube_etcd
from pytest_k8sha.clusters.kube.etcd import KeyValue
from pytest_k8sha.clusters.providers.local import sealing
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.manifests.backup import Backup
from pytest_k8sha.experiments.backups.manifests.restore import ManifestRestore
from pytest_k8sha.experiments.backups.plan import EtcdPlan, RestorePlan
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.systems.etcd import foreign_snapshot, restore_checks, snapshot, trial
from pytest_k8sha.systems.etcd import restore as drill
from pytest_k8sha.systems.etcd.gateway import Gateway, MemberGone
from tests import detection
from tests.conftest import kept

ROOT = Path(__file__).parents[3]

PAUSE_DURING_RESTORE = """
import signal, sys
from pathlib import Path
from tests.integration.backups.test_restore_etcd import open_cluster
from pytest_k8sha.systems.etcd import trial

cluster, run = open_cluster("local")
data = cluster.storage.scratch / "interrupted"
trial.restore(cluster.storage.tools, Path(sys.argv[1]), data, membership=cluster.storage.membership(0))
with cluster.storage.replace({0: data}):
    print("paused", flush=True)
    signal.pause()
"""

PAUSE_DURING_TRIAL_RESTORE = """
import signal, sys
from pathlib import Path
from tests.integration.backups.test_restore_etcd import open_cluster
from pytest_k8sha.systems.etcd import trial
from pytest_k8sha.core.safety.journal import Journal

folder = Path(sys.argv[1])
cluster, _ = open_cluster("local")
journal = Journal(folder / "journal.jsonl", run="r-trial", label="test")
with trial.member(cluster.storage.tools, folder / "data", journal):
    print("paused", flush=True)
    signal.pause()
"""


def open_cluster(name):
    """Opens a kept cluster in a new run, which journals each change. Returns the cluster and the run."""
    settings = Settings.from_environment()
    registry = Registry()
    state = ClusterProvisioner(settings, registry, lambda _: None).kept()[name]

    run = RunFolder.create(settings)
    cluster = Cluster(
        state, registry.get("local"), run=run.run, private=run.private, journal=run.journal
    )
    return cluster, run


@contextmanager
def run_on(kept_cluster, name):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("K8SHA_STATE", str(kept_cluster.settings.state))
        cluster, run = open_cluster(name)
        try:
            yield cluster
        finally:
            run.close(clean=True)


@contextmanager
def disposable_cluster(folder, name, nodes):
    """A cluster that no other test shares. The restore of a foreign snapshot seals it for good."""
    with (
        kept(folder / name, f"{name}=local,nodes={nodes}") as kept_cluster,
        run_on(kept_cluster, name) as cluster,
    ):
        yield cluster


@pytest.fixture(scope="class")
def cluster(local_cluster):
    """The shared cluster. It is healed after the class, or after a test that is in no class."""
    with run_on(local_cluster, "local") as cluster:
        yield cluster
        cluster.faults.heal()


def take_snapshot(cluster, folder):
    path = folder / "snapshot.db"
    snapshot.take(cluster.storage, path)
    return path


def examine(cluster, path):
    """Reads a snapshot by a trial restore."""
    folder = path.parent / "trial"
    folder.mkdir(mode=0o700)
    return drill.examine(cluster.storage.tools, path, folder)


def run_check(check, *arguments):
    judge = Judge()
    check(*arguments, judge)
    return judge


def kill_when_paused(script, argument, log):
    child = processes.start([sys.executable, "-c", script, argument], log=log, cwd=ROOT)
    try:
        eventually(lambda: "paused" in log.read_text(), what="the script has paused", timeout=120)
    finally:
        child.signal(signal.SIGKILL)
        child.wait(30)


def test_recovery_puts_the_old_data_back_after_a_killed_restore(cluster, tmp_path):
    path = take_snapshot(cluster, tmp_path)
    newer_namespace = cluster.create_namespace("newer")
    kill_when_paused(PAUSE_DURING_RESTORE, path, tmp_path / "log")
    assert cluster.faults.running("kube-apiserver") == ()

    recovered_runs = recover(Settings.from_environment(), Registry(), lambda _: None)

    assert [run.remains for run in recovered_runs if run.remains] == []
    namespaces = cluster.resource("v1", "Namespace")
    eventually(lambda: namespaces.get(newer_namespace), what="the namespace is back", timeout=60)
    assert not (Path(cluster.state.place) / "data" / "before").exists()

    cluster.delete_namespace(newer_namespace, wait=False)


@pytest.mark.usefixtures("cluster")
def test_the_etcd_of_a_trial_restore_ends_with_its_run(tmp_path):
    """It serves every Secret without authentication. Its pid is journalled in case the kernel does not end it."""
    kill_when_paused(PAUSE_DURING_TRIAL_RESTORE, tmp_path, tmp_path / "log")

    (entry,) = journal.read(tmp_path / "journal.jsonl").open
    process = processes.ProcessId(entry.data["pid"], entry.data["created"])
    assert entry.what == "process"
    assert entry.data["place"] == str(tmp_path)
    eventually(lambda: not process.alive, what="etcd has ended", timeout=10)


def test_the_revision_of_a_snapshot_counts_deletions(cluster, tmp_path):
    """If the last write was a deletion, no remaining key has the snapshot's revision."""
    source = tmp_path / "source"
    source.mkdir(mode=0o700)
    with trial.member(cluster.storage.tools, source / "data") as member:
        member.etcd.put(0, "a", b"a")
        member.etcd.put(0, "b", b"b")
        member.etcd.ask(0, "/v3/kv/deleterange", {"key": b64encode(b"b").decode()}, timeout=10)
        content = member.content()
        revision = member.revision

    database = (source / "data" / "member" / "snap" / "db").read_bytes()
    path = tmp_path / "snapshot.db"
    path.write_bytes(database + sha256(database).digest())

    examined = examine(cluster, path)

    assert examined.good, examined.trouble
    assert examined.content == content
    assert examined.revision == revision
    assert revision > max(key.mod_revision for key in content.values())


@pytest.fixture(scope="class")
def outages():
    """Records each outage from which a drill calculates its RTO."""
    recorded = []
    calculate_recovery = drill._recovery

    def record_and_calculate(outage, fault):
        recorded.append(outage)
        return calculate_recovery(outage, fault)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(drill, "_recovery", record_and_calculate)
        yield recorded


@pytest.fixture(scope="class")
def drill_result(cluster, outages, tmp_path_factory):
    """A drill that loses and restores the only etcd member of a cluster with a user's workload."""
    namespace = cluster.create_namespace("drill")
    canary.placed(cluster, namespace, "web", timeout=60)
    yield drill.run(cluster, EtcdPlan(), namespace, tmp_path_factory.mktemp("drill"))
    cluster.delete_namespace(namespace, wait=False)


class TestRestoreDrill:
    def test_the_snapshot_equals_its_source(self, drill_result):
        difference = drill_result.source

        assert difference is not None
        assert not difference

    def test_the_restored_member_equals_the_snapshot(self, drill_result):
        (member,) = drill_result.members

        assert not member.difference

    def test_the_revision_is_bumped_and_compacted(self, drill_result):
        (member,) = drill_result.members

        assert member.revision > drill_result.revision
        assert member.watch.compacted

    def test_writes_after_the_snapshot_are_lost_and_none_is_altered(self, drill_result):
        assert drill_result.loss.lost
        assert not drill_result.loss.altered

    def test_hanging_requests_do_not_widen_the_error_of_the_rto(self, drill_result, outages):
        """A starting API server accepts connections before it responds."""
        recovered_at = drill_result.inject.lo + drill_result.rto.hi
        normal_latencies = [
            sample.done - sample.sent
            for sample in outages[0].samples
            if sample.ok and sample.sent > recovered_at
        ]

        assert drill_result.rto.width < 0.4 + max(normal_latencies, default=0.0)

    def test_the_fault_is_timed_by_the_signal_and_not_by_the_exit_of_etcd(self, drill_result):
        assert drill_result.inject.width < 0.1

    def test_the_cluster_converges(self, drill_result):
        assert drill_result.workloads > 1
        assert drill_result.missing == []
        assert drill_result.disagreements == []
        assert drill_result.canary


def test_losing_a_member_between_two_pages_of_keys_is_inconclusive(cluster, monkeypatch):
    """An incomplete list of keys must not be reported as a difference."""
    monkeypatch.setattr(kube_etcd, "PAGE", 50)
    member = Gateway.all_of(cluster.storage.access)[0]
    assert len(member.content()) > 100
    connect = member.etcd._connection
    requests = []

    def kill_etcd_before_second_page(url, timeout):
        requests.append(url)
        if len(requests) == 2:
            cluster.faults.kill("etcd")
        return connect(url, timeout)

    monkeypatch.setattr(member.etcd, "_connection", kill_etcd_before_second_page)

    with pytest.raises(MemberGone) as failure:
        member.content()

    assert isinstance(failure.value, Inconclusive)
    assert len(requests) == 2


@pytest.fixture(scope="class")
def examined_snapshot(cluster, tmp_path_factory):
    return examine(cluster, take_snapshot(cluster, tmp_path_factory.mktemp("snapshot")))


def judge_age_with_future_lease(cluster, examined, lease):
    key = f"/registry/leases/{lease}".encode()
    value = json.dumps({"spec": {"renewTime": "2100-01-01T00:00:00.000000Z"}}).encode()
    content = {**examined.content, key: KeyValue(key, value, 1, 1, 1, 0)}

    with_lease = dataclasses.replace(examined, content=content)
    plan = RestorePlan(etcd=EtcdPlan(snapshot=examined.path))
    return run_check(restore_checks.check_snapshot_age, cluster, with_lease, plan)


class TestSnapshotAge:
    @pytest.mark.parametrize(
        "lease",
        ["kube-node-lease/ahead", "kube-system/cluster-autoscaler"],
        ids=["node", "autoscaler"],
    )
    def test_a_fast_clock_outside_the_control_plane_is_ignored(
        self, cluster, examined_snapshot, lease
    ):
        judge = judge_age_with_future_lease(cluster, examined_snapshot, lease)

        assert judge.conclude()[0] is Verdict.PASSED, judge.findings

    def test_an_api_server_lease_from_the_future_fails(self, cluster, examined_snapshot):
        judge = judge_age_with_future_lease(
            cluster, examined_snapshot, "kube-system/apiserver-ahead"
        )

        assert judge.conclude()[0] is Verdict.FAILED, judge.findings
        assert "timestamp-in-future" in detection.codes(judge)


@pytest.mark.parametrize(
    ("created_by_k8sha", "ceiling"),
    [(False, Impact.DISRUPT), (True, Impact.EXERCISE)],
    ids=["not created by k8sha", "ceiling below disrupt"],
)
class TestProtectedCluster:
    @pytest.fixture
    def protected_cluster(self, cluster, tmp_path, created_by_k8sha, ceiling):
        state = dataclasses.replace(cluster.state, made=created_by_k8sha)
        return Cluster(state, cluster.provider, run=cluster.run, private=tmp_path, ceiling=ceiling)

    def test_access_to_its_etcd_data_is_refused(self, protected_cluster):
        with pytest.raises(NotEvaluated, match="a restore needs a cluster that k8sha created"):
            _ = protected_cluster.storage

    def test_a_restore_of_manifests_is_refused(self, cluster, protected_cluster, tmp_path):
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "refused"}}
        backup = Backup(tmp_path, {Key.of(namespace): namespace})

        with pytest.raises(UsageError, match="refusing to restore into it"):
            ManifestRestore(backup, protected_cluster)

        assert cluster.resource("v1", "Namespace").find("refused") is None


class TestSnapshotIntegrity:
    @pytest.fixture
    def corrupt_snapshot(self, cluster, tmp_path):
        """A snapshot with a changed byte in an unused part of the database."""
        path = take_snapshot(cluster, tmp_path)
        Spoil(file=path.name, op="flip").apply(tmp_path)
        return path

    def test_the_checksum_detects_corruption_that_etcdutl_status_misses(
        self, cluster, corrupt_snapshot
    ):
        etcdutl = cluster.storage.tools.program("etcdutl")

        status = processes.run([etcdutl, "snapshot", "status", corrupt_snapshot], timeout=60)
        integrity = snapshot.integrity(corrupt_snapshot)

        assert status.code == 0
        assert "does not match the SHA-256" in integrity.problem

    def test_a_corrupt_snapshot_cannot_be_restored(self, cluster, corrupt_snapshot, tmp_path):
        with pytest.raises(trial.Unrestorable, match="expected sha256"):
            trial.restore(cluster.storage.tools, corrupt_snapshot, tmp_path / "data")

    def test_an_empty_file_is_reported(self, tmp_path):
        path = tmp_path / "snapshot.db"
        path.touch()

        assert snapshot.integrity(path).problem == "it is empty"

    def test_a_file_of_another_format_is_reported(self, tmp_path):
        path = tmp_path / "snapshot.db"
        path.write_bytes(b"hello" * 1000)

        assert "not an etcd database" in snapshot.integrity(path).problem


@pytest.fixture(scope="class")
def foreign(tmp_path_factory):
    """A cluster, and a snapshot that appears to be from another one because the cluster's UID differs."""
    folder = tmp_path_factory.mktemp("foreign")
    with disposable_cluster(folder, "disposable", nodes=3) as cluster:
        older_namespace = cluster.create_namespace("older")
        canary.placed(cluster, older_namespace, "web", timeout=60)
        examined = examine(cluster, take_snapshot(cluster, folder))
        assert examined.good, examined.trouble

        other_uid = "11111111-2222-3333-4444-555555555555"
        cluster.capabilities = dataclasses.replace(cluster.capabilities, uid=other_uid)
        yield SimpleNamespace(
            cluster=cluster,
            snapshot=examined,
            older_namespace=older_namespace,
            drill_namespace=cluster.create_namespace("drill"),
        )


@pytest.fixture(scope="class")
def foreign_restore(foreign, tmp_path_factory):
    """Creates a workload that the foreign snapshot lacks, and restores the snapshot with a plan that allows it."""
    newer_namespace = foreign.cluster.create_namespace("newer")
    canary.placed(foreign.cluster, newer_namespace, "web", timeout=60)

    plan = EtcdPlan(snapshot=foreign.snapshot.path, foreign=True)
    result = drill.run(
        foreign.cluster, plan, foreign.drill_namespace, tmp_path_factory.mktemp("drill")
    )
    return SimpleNamespace(result=result, newer_namespace=newer_namespace)


class TestForeignSnapshot:
    def test_it_is_refused_by_default_before_etcd_is_stopped(self, foreign, tmp_path):
        plan = EtcdPlan(snapshot=foreign.snapshot.path)

        with pytest.raises(
            Inconclusive, match="from another cluster, so this cluster was not changed"
        ):
            drill.run(foreign.cluster, plan, foreign.drill_namespace, tmp_path)

        assert foreign.cluster.faults.running("etcd") == (0,)

    def test_it_is_restored_if_the_plan_allows_it(self, foreign_restore):
        (member,) = foreign_restore.result.members

        assert not member.difference

    def test_only_the_objects_in_the_snapshot_remain(self, foreign, foreign_restore):
        deployments = foreign.cluster.resource("apps/v1", "Deployment")
        namespaces = foreign.cluster.resource("v1", "Namespace")

        assert deployments.find("web", foreign.older_namespace)
        assert deployments.find("web", foreign_restore.newer_namespace) is None
        assert namespaces.find(foreign.drill_namespace) is None

    def test_the_loss_of_a_newer_workload_is_not_a_failure(self, foreign_restore):
        result = foreign_restore.result

        judge = run_check(restore_checks.check_workloads_recover, result)

        assert result.younger == [f"Deployment {foreign_restore.newer_namespace}/web"]
        assert judge.conclude()[0] is Verdict.PASSED, judge.findings

    @pytest.mark.parametrize(
        ("is_allowed", "verdict"),
        [(False, Verdict.FAILED), (True, Verdict.PASSED)],
        ids=["not allowed", "allowed"],
    )
    def test_its_origin_fails_unless_the_plan_allows_it(self, foreign, is_allowed, verdict):
        plan = EtcdPlan(snapshot=foreign.snapshot.path, foreign=is_allowed)

        judge = run_check(
            restore_checks.check_snapshot_age,
            foreign.cluster,
            foreign.snapshot,
            RestorePlan(etcd=plan),
        )

        assert judge.conclude()[0] is verdict, judge.findings


def deploy_shop(cluster, namespace):
    """Creates ``web`` with four ready replicas and a Service, and a Deployment that never gets a pod."""
    deployments = cluster.resource("apps/v1", "Deployment")
    never_ready = canary.deployment("never-ready")
    never_ready["spec"]["template"]["spec"]["serviceAccountName"] = "absent"
    deployments.create(never_ready, namespace)

    web = canary.deployment("web")
    web["spec"]["replicas"] = 4
    deployments.create(web, namespace)
    eventually(
        lambda: deployments.get("web", namespace)["status"].get("readyReplicas") == 4,
        what="all replicas are ready",
        timeout=120,
    )

    spec = {"selector": web["spec"]["selector"]["matchLabels"], "ports": [{"port": 80}]}
    cluster.resource("v1", "Service").create({"metadata": {"name": "web"}, "spec": spec}, namespace)


def create_webhook_that_blocks_pods(cluster, namespace):
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    webhook = {
        "name": "policy.example.com",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"name": "absent", "namespace": namespace}},
        "rules": [rule],
    }
    webhooks = cluster.resource("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
    webhooks.create({"metadata": {"name": "policy"}, "webhooks": [webhook]})


@pytest.fixture(scope="class")
def migration(tmp_path_factory):
    """Restores a snapshot of a cluster with node-2 and node-3 into a new cluster with node-0 and node-1."""
    folder = tmp_path_factory.mktemp("migration")

    with disposable_cluster(folder, "old", nodes=4) as source:
        source.resource("v1", "Node").delete("node-0")
        source.resource("v1", "Node").delete("node-1")
        namespace = source.create_namespace("shop")
        deploy_shop(source, namespace)
        # Unless the new cluster is sealed, it calls this webhook, and cannot create any pod.
        create_webhook_that_blocks_pods(source, namespace)
        path = take_snapshot(source, folder)

    with disposable_cluster(folder, "new", nodes=2) as target:
        plan = EtcdPlan(snapshot=path, foreign=True)
        result = drill.run(target, plan, target.create_namespace("drill"), folder)
        pods = target.resource("v1", "Pod").list(namespace)
        yield SimpleNamespace(target=target, namespace=namespace, result=result, pods=pods)


class TestRestoreIntoNewCluster:
    def test_the_application_is_back(self, migration):
        (finding,) = migration.result.outcome

        assert finding.object.name == "web"
        assert finding.verdict is Verdict.PASSED

    def test_the_pods_move_to_the_new_nodes(self, migration):
        nodes = [pod["spec"].get("nodeName") for pod in migration.pods]

        assert len(nodes) == 4
        assert set(nodes) <= {"node-0", "node-1"}

    def test_the_old_nodes_are_reported(self, migration):
        assert len(migration.result.foreign_nodes) == 2

    def test_the_rto_is_measured(self, migration):
        assert migration.result.rto is not None
        assert migration.result.rto.bounded

    def test_the_new_cluster_binds_no_volumes(self, migration):
        assert not sealing.binds_volumes(migration.target.state)

    def test_a_workload_that_had_no_pods_is_not_missing(self, migration):
        judge = run_check(restore_checks.check_workloads_recover, migration.result)

        assert migration.result.workloads == 2
        assert migration.result.missing == []
        assert judge.conclude()[0] is Verdict.PASSED, judge.findings

    @pytest.mark.parametrize(
        ("obstacle", "verdict"),
        [("", Verdict.FAILED), ("no node fits the pod", Verdict.INCONCLUSIVE)],
        ids=["schedulable", "unschedulable"],
    )
    def test_a_missing_workload_fails_unless_it_is_unschedulable(
        self, migration, obstacle, verdict
    ):
        result = dataclasses.replace(
            migration.result, missing=["web has 0 ready pods"], obstacle=obstacle
        )

        judge = run_check(restore_checks.check_workloads_recover, result)

        assert judge.conclude()[0] is verdict

    def test_an_unschedulable_pod_is_reported_with_the_reason_of_the_scheduler(self, migration):
        assert not foreign_snapshot.obstacle(migration.target)
        too_large = canary.deployment("too-large")
        container = too_large["spec"]["template"]["spec"]["containers"][0]
        container["resources"] = {"requests": {"cpu": "1000"}}

        migration.target.resource("apps/v1", "Deployment").create(too_large, migration.namespace)

        obstacle = eventually(lambda: foreign_snapshot.obstacle(migration.target), timeout=60)
        assert "Insufficient cpu" in obstacle
