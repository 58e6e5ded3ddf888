"""etcd on a real control plane: a restore that is killed half-way, one that is refused, a member that goes away."""

from __future__ import annotations

import dataclasses
import json
import signal
import sys
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.cleanup.recover import recover
from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube import etcd as kube_etcd
from pytest_k8sha.clusters.kube.etcd import KeyValue
from pytest_k8sha.clusters.providers.local import sealing
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.disaster_recovery.backup.manifests.backup import Backup, Key
from pytest_k8sha.disaster_recovery.backup.manifests.restore import restore
from pytest_k8sha.disaster_recovery.backup.plan import EtcdPlan
from pytest_k8sha.faults.probes.cluster_health import canary
from pytest_k8sha.faults.probes.outage import Outage
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.systems.etcd import foreign_snapshot, snapshot, trial
from pytest_k8sha.systems.etcd import restore as drill
from pytest_k8sha.systems.etcd import restore_checks as etcd
from pytest_k8sha.systems.etcd.gateway import Gateway, MemberGone
from tests import detection
from tests.conftest import kept

HALF = """
import signal, sys
from pathlib import Path
from tests.integration.restore.test_restore_etcd import opened
from pytest_k8sha.systems.etcd import trial
cluster, run = opened()
data = cluster.storage.scratch / "half"
trial.restore(cluster.storage.tools, Path(sys.argv[1]), data, membership=cluster.storage.membership(0))
with cluster.storage.replace({0: data}):
    print("replaced", flush=True)
    signal.pause()
"""

ALONE = """
import signal, sys
from pathlib import Path
from tests.integration.restore.test_restore_etcd import opened
from pytest_k8sha.systems.etcd import trial
from pytest_k8sha.core.safety.journal import Journal
folder = Path(sys.argv[1])
cluster, _ = opened()
journal = Journal(folder / "journal.jsonl", run="r-trial", label="test")
with trial.member(cluster.storage.tools, folder / "data", journal):
    print("serves", flush=True)
    signal.pause()
"""


def opened(name: str = "local") -> tuple[Cluster, RunFolder]:
    """A kept cluster as a run uses it: what is done to it is journalled."""
    settings = Settings.from_environment()
    from pytest_k8sha.clusters.provisioner import ClusterProvisioner

    registry = Registry()
    state = ClusterProvisioner(settings, registry, lambda _: None).kept()[name]
    run = RunFolder.create(settings)
    return Cluster(
        state, registry.get("local"), run=run.run, private=run.private, journal=run.journal
    ), run


@pytest.fixture
def used(local_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> Any:
    """The kept cluster, and the run that uses it."""
    monkeypatch.setenv("K8SHA_STATE", str(local_cluster.settings.state))
    cluster, run = opened()
    yield cluster
    cluster.faults.heal()
    run.close(clean=True)


def test_a_restore_that_is_killed_half_way_is_taken_back(used: Cluster, tmp_path: Path) -> None:
    """SIGKILL while the new data are in place and nothing but etcd runs: `k8sha recover` puts the old data back, and
    the cluster works as before."""
    path = tmp_path / "snapshot.db"
    snapshot.take(used.storage, path)
    late = used.create_namespace("late")
    child = processes.start(
        [sys.executable, "-c", HALF, path], log=tmp_path / "log", cwd=Path(__file__).parents[3]
    )
    eventually(
        lambda: "replaced" in (tmp_path / "log").read_text(),
        what="the data are replaced",
        timeout=120,
    )
    child.signal(signal.SIGKILL)
    child.wait(30)
    assert used.faults.running("kube-apiserver") == ()
    done = recover(Settings.from_environment(), Registry(), lambda _: None)
    assert not [one.remains for one in done if one.remains]
    namespaces = used.resource("v1", "Namespace")
    eventually(
        lambda: namespaces.get(late), what="the object from after the snapshot is there", timeout=60
    )
    assert not (Path(used.state.place) / "data" / "before").exists()
    used.delete_namespace(late, wait=False)


def test_the_revision_of_a_snapshot_counts_deletions(used: Cluster, tmp_path: Path) -> None:
    """The last write before it took a key away: no key that is left tells of it, and the source is compared as of then.
    The content is what it was at that revision."""
    tools, first, place = used.storage.tools, tmp_path / "first", tmp_path / "second"
    for folder in (first, place):
        folder.mkdir(mode=0o700)
    with trial.member(tools, first / "data") as member:
        for key in ("a", "b"):
            member.etcd.put(0, key, key.encode())
        member.etcd.ask(0, "/v3/kv/deleterange", {"key": "Yg=="}, timeout=10)
        source, revision = member.content(), member.revision
    database = (first / "data" / "member" / "snap" / "db").read_bytes()
    path = tmp_path / "snapshot.db"
    path.write_bytes(database + sha256(database).digest())
    taken = drill.examine(tools, path, place)
    assert taken.good, taken.trouble
    assert (taken.revision, taken.content) == (revision, source)
    assert revision > max(one.mod_revision for one in source.values())


def test_a_trial_restore_ends_with_its_run(used: Cluster, tmp_path: Path) -> None:
    """It holds every secret and asks for no password. Where no kernel ends it, the journal has its number."""
    child = processes.start(
        [sys.executable, "-c", ALONE, tmp_path], log=tmp_path / "log", cwd=Path(__file__).parents[3]
    )
    eventually(
        lambda: "serves" in (tmp_path / "log").read_text(), what="the member serves", timeout=120
    )
    child.signal(signal.SIGKILL)
    child.wait(30)
    (entry,) = journal.read(tmp_path / "journal.jsonl").open
    assert (entry.what, entry.data["place"]) == ("process", str(tmp_path))
    whose = processes.ProcessId(entry.data["pid"], entry.data["created"])
    eventually(lambda: not whose.alive, what="the member is gone", timeout=10)


def test_one_member_is_lost_and_restored(
    used: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The whole drill on a control plane of one member, as the suite does it on three."""
    namespace, outages, recovery = used.create_namespace("drill"), list[Outage](), drill._recovery
    monkeypatch.setattr(
        drill, "_recovery", lambda outage, fault: outages.append(outage) or recovery(outage, fault)
    )
    # Somebody's workload, which the drill did not make.
    canary.placed(used, namespace, "web", timeout=60)
    found = drill.run(used, EtcdPlan(), namespace, tmp_path)
    assert found.source is not None
    assert not found.source
    assert [bool(member.difference) for member in found.members] == [False]
    assert found.members[0].revision > found.revision
    assert found.members[0].watch.compacted
    assert found.loss.lost
    assert not found.loss.altered
    assert found.rto is not None
    back = found.inject.lo + found.rto.hi
    usual = max(
        (one.done - one.sent for one in outages[0].samples if one.ok and one.sent > back),
        default=0.0,
    )
    assert found.rto.width < 0.4 + usual, (
        "by what waited in vain, since the server listens before it answers"
    )
    assert found.inject.width < 0.1, "the signal counts, not how long a store takes to go away"
    assert (found.missing, found.disagreements, bool(found.canary)) == ([], [], True)
    assert found.workloads > 1
    used.delete_namespace(namespace, wait=False)


def test_a_member_that_goes_away_leaves_the_comparison_open(
    used: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In the middle of its keys: half an answer is no difference, and the error leaves a check inconclusive."""
    monkeypatch.setattr(kube_etcd, "PAGE", 50)
    member = Gateway.all_of(used.storage.access)[0]
    assert len(member.content()) > 100
    connect, pages = member.etcd._connection, []

    def connected(url: str, timeout: float) -> Any:
        pages.append(timeout)
        if len(pages) == 2:
            used.faults.kill("etcd")
        return connect(url, timeout)

    monkeypatch.setattr(member.etcd, "_connection", connected)
    with pytest.raises(MemberGone) as caught:
        member.content()
    assert len(pages) == 2
    assert isinstance(caught.value, Inconclusive)


@pytest.fixture
def disposable(tmp_path, monkeypatch):
    """A cluster for one test. After a foreign snapshot is restored, it stays sealed and binds no volumes."""
    with kept(tmp_path / "state", "disposable=local") as running:
        monkeypatch.setenv("K8SHA_STATE", str(running.settings.state))
        cluster, run = opened("disposable")
        yield cluster
        run.close(clean=True)


def test_a_snapshot_of_another_cluster_is_refused(disposable: Cluster, tmp_path: Path) -> None:
    """It is told before anything is broken, and allowed when the plan says that it is meant."""
    kept = disposable.create_namespace("kept")
    canary.placed(disposable, kept, "web", timeout=60)
    path = tmp_path / "snapshot.db"
    snapshot.take(disposable.storage, path)
    place = tmp_path / "trial"
    place.mkdir(mode=0o700)
    taken = drill.examine(disposable.storage.tools, path, place)
    disposable.capabilities = dataclasses.replace(
        disposable.capabilities, uid="11111111-2222-3333-4444-555555555555"
    )
    namespace = disposable.create_namespace("drill")
    with pytest.raises(Inconclusive, match="from another cluster, so this cluster was not changed"):
        drill.run(disposable, EtcdPlan(snapshot=path), namespace, tmp_path)
    assert taken.good
    assert disposable.faults.running("etcd") == (0,)
    # Where it is meant it is restored: the cluster is as that one was, without what was made since. That is no fault of
    # the restore, which brings back what the snapshot holds.
    since = disposable.create_namespace("since")
    canary.placed(disposable, since, "web", timeout=60)
    meant = drill.run(disposable, EtcdPlan(snapshot=path, foreign=True), namespace, tmp_path)
    assert [bool(member.difference) for member in meant.members] == [False]
    deployments = disposable.resource("apps/v1", "Deployment")
    assert (deployments.find("web", since), bool(deployments.find("web", kept))) == (None, True)
    assert meant.younger == [f"Deployment {since}/web"]
    judge = Judge()
    etcd.converging(judge, meant)
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings
    for foreign, verdict in ((False, Verdict.FAILED), (True, Verdict.PASSED)):
        judge = Judge()
        etcd.current(judge, disposable, taken, EtcdPlan(snapshot=path, foreign=foreign))
        assert judge.conclude()[0] is verdict
    assert disposable.resource("v1", "Namespace").find(namespace) is None


def test_a_snapshot_makes_a_cluster_that_works_elsewhere(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The question of everybody who has a backup. The time ends when the API serves the other cluster's objects, and
    its workloads run, although it shares no node with this cluster. One that had no pods needs none."""
    path = tmp_path / "snapshot.db"
    with kept(tmp_path / "old", "old=local,nodes=4") as old:
        monkeypatch.setenv("K8SHA_STATE", str(old.settings.state))
        source, run = opened("old")
        space = source.create_namespace("shop")
        for name in ("node-0", "node-1"):
            source.resource("v1", "Node").delete(name)
        never_ready = canary.deployment("never-ready")
        never_ready["spec"]["template"]["spec"]["serviceAccountName"] = "absent"
        source.resource("apps/v1", "Deployment").create(never_ready, space)
        web = canary.deployment("web")
        web["spec"]["replicas"] = 4
        source.resource("apps/v1", "Deployment").create(web, space)

        def is_ready() -> bool:
            return (
                source.resource("apps/v1", "Deployment")
                .get("web", space)["status"]
                .get("readyReplicas")
                == 4
            )

        eventually(is_ready, what="the workload is ready", timeout=120)
        # Unless the new cluster is sealed, it calls this webhook, and cannot create any pod.
        rule = {
            "apiGroups": [""],
            "apiVersions": ["v1"],
            "operations": ["CREATE"],
            "resources": ["pods"],
        }
        hook = {
            "name": "policy.example.com",
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        hook |= {
            "clientConfig": {"service": {"name": "absent", "namespace": space}},
            "rules": [rule],
        }
        hooks = source.resource("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
        hooks.create({"metadata": {"name": "policy"}, "webhooks": [hook]})

        selector = source.resource("apps/v1", "Deployment").get("web", space)["spec"]["selector"]
        service = {"selector": selector["matchLabels"], "ports": [{"port": 80}]}
        source.resource("v1", "Service").create(
            {"metadata": {"name": "web"}, "spec": service}, space
        )

        snapshot.take(source.storage, path)
        run.close(clean=True)
    with kept(tmp_path / "new", "new=local,nodes=2") as new:
        monkeypatch.setenv("K8SHA_STATE", str(new.settings.state))
        target, run = opened("new")
        result = drill.run(
            target,
            EtcdPlan(snapshot=path, foreign=True),
            target.create_namespace("drill"),
            tmp_path,
        )
        nodes = [pod["spec"].get("nodeName") for pod in target.resource("v1", "Pod").list(space)]
        assert not foreign_snapshot.obstacle(target)
        too_large = canary.deployment("too-large")
        too_large["spec"]["template"]["spec"]["containers"][0]["resources"] = {
            "requests": {"cpu": "1000"}
        }
        target.resource("apps/v1", "Deployment").create(too_large, space)
        assert "Insufficient cpu" in eventually(
            lambda: foreign_snapshot.obstacle(target), timeout=60
        )
        assert not sealing.binds_volumes(target.state)
        run.close(clean=True)
    assert [(f.object.name, f.verdict) for f in result.outcome] == [("web", Verdict.PASSED)]
    assert len(nodes) == 4
    assert set(nodes) <= {"node-0", "node-1"}
    assert result.rto is not None
    assert result.rto.bounded
    assert len(result.foreign_nodes) == 2
    judge = Judge()
    etcd.converging(judge, result)
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings
    assert (result.workloads, result.missing) == (2, [])
    for obstacle, verdict in (
        ("", Verdict.FAILED),
        ("no node here takes it", Verdict.INCONCLUSIVE),
    ):
        judge = Judge()
        etcd.converging(
            judge, dataclasses.replace(result, missing=["web has 0 ready pods"], obstacle=obstacle)
        )
        assert judge.conclude()[0] is verdict


def test_a_snapshot_from_the_future_is_not_current(used: Cluster, tmp_path: Path) -> None:
    """What it holds is newer than the cluster's clock says: one of the two is wrong, and nothing tells its age. A node
    or an autoscaler whose clock is ahead makes no snapshot younger."""
    path, place = tmp_path / "snapshot.db", tmp_path / "trial"
    snapshot.take(used.storage, path)
    place.mkdir(mode=0o700)
    taken = drill.examine(used.storage.tools, path, place)
    renewed = json.dumps({"spec": {"renewTime": "2100-01-01T00:00:00.000000Z"}}).encode()
    for whose, verdict in (
        ("kube-node-lease/ahead", Verdict.PASSED),
        ("kube-system/cluster-autoscaler", Verdict.PASSED),
        ("kube-system/apiserver-ahead", Verdict.FAILED),
    ):
        key = f"/registry/leases/{whose}".encode()
        taken.content[key] = KeyValue(key, renewed, 1, 1, 1, 0)
        judge = Judge()
        etcd.current(judge, used, taken, EtcdPlan(snapshot=path))
        found, reason = judge.conclude()
        assert found is verdict, reason
    assert "timestamp-in-future" in detection.codes(judge)


def test_a_restore_is_refused_elsewhere(used: Cluster, tmp_path: Path) -> None:
    """On a cluster that this project did not make, and below *disrupt*; a backup of manifests as well as a snapshot."""
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "refused"}}
    backup = Backup(tmp_path, {Key.of(namespace): namespace})
    foreign = dataclasses.replace(used.state, made=False)
    for state, ceiling in ((foreign, Impact.DISRUPT), (used.state, Impact.EXERCISE)):
        cluster = Cluster(state, used.provider, run=used.run, private=tmp_path, ceiling=ceiling)
        with pytest.raises(NotEvaluated, match="a restore needs a cluster that k8sha created"):
            _ = cluster.storage
        with pytest.raises(UsageError, match="refusing to restore into it"):
            restore(backup, cluster)
    assert used.resource("v1", "Namespace").find("refused") is None


def test_etcd_itself_does_not_see_what_the_trailer_shows(used: Cluster, tmp_path: Path) -> None:
    """`snapshot status` finds nothing wrong with a changed byte in an unused place; the trailer and a restore do."""
    from pytest_k8sha.rules.mutants import Spoil

    snapshot.take(used.storage, tmp_path / "snapshot.db")
    Spoil(file="snapshot.db", op="flip").apply(tmp_path)
    path = tmp_path / "snapshot.db"
    processes.run([used.storage.tools.program("etcdutl"), "snapshot", "status", path], timeout=60)
    assert "does not match the SHA-256" in snapshot.integrity(path).problem
    with pytest.raises(trial.Unrestorable, match="expected sha256"):
        trial.restore(used.storage.tools, path, tmp_path / "data")
    path.touch()
    path.write_bytes(b"")
    assert snapshot.integrity(path).problem == "it is empty"
    path.write_bytes(b"hello" * 1000)
    assert "not an etcd database" in snapshot.integrity(path).problem
