"""The Leases and the etcd snapshots of stock control planes."""

import json
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.control_plane import api_servers, leader_election
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.cluster_health import lease_clock
from pytest_k8sha.experiments.probes.cluster_health.leader_leases import judge_leaders
from pytest_k8sha.systems.etcd.snapshot_schedules import judge_schedules
from tests.unit.models.diagnosis.test_health import DAY, HOUR, NOW, ago, make
from tests.unit.systems.platforms.sample import cluster_of


def node(role, name="a", version="v1.33.4", **fields):
    labels = {f"node-role.kubernetes.io/{role}": "true"}
    status = {"nodeInfo": {"kubeletVersion": version}}
    return make("v1/Node", name, namespace="", labels=labels, status=status, **fields)


def lease(namespace, age):
    spec = {"holderIdentity": "a", "leaseDurationSeconds": 15, "renewTime": ago(age)}
    return make("coordination.k8s.io/v1/Lease", namespace=namespace, spec=spec)


def cronjob(script="etcdctl snapshot save /backup/db", *, succeeded=HOUR, on_host=True, **metadata):
    pod = {"hostNetwork": on_host, "containers": [{"command": ["sh", "-c", script]}]}
    spec = {"schedule": "0 3 * * *", "jobTemplate": {"spec": {"template": {"spec": pod}}}}
    return make(
        "batch/v1/CronJob", spec=spec, status={"lastSuccessfulTime": ago(succeeded)}, **metadata
    )


@pytest.fixture
def backup_verdicts(monkeypatch):
    monkeypatch.setattr(clock, "epoch", lambda: NOW)

    def of(*objects):
        listed = cluster_of(*objects).snapshot.list
        source = SimpleNamespace(list=listed, observed_at=NOW, is_copy=False, shared=lambda _: {})
        return [finding.verdict for finding in judge_schedules(source)]

    return of


@pytest.mark.parametrize(
    ("names", "verdict"), [("a", Verdict.NOT_EVALUATED), ("ab", Verdict.FAILED)]
)
def test_only_several_control_plane_nodes_need_leader_election(names, verdict):
    cluster = cluster_of(*(node("control-plane", name) for name in names))
    judge = Judge()

    leader_election.check_leaders_elected(cluster, judge)

    assert judge.conclude()[0] is verdict


def test_an_old_api_server_needs_no_lease():
    with pytest.raises(NotEvaluated):
        api_servers.check_leases(cluster_of(version="v1.25.9"), Judge())


@pytest.mark.parametrize(
    ("heartbeat_age", "verdict"), [(5, Verdict.FAILED), (295, Verdict.INCONCLUSIVE)]
)
def test_without_the_servers_time_a_newer_lease_must_confirm_an_overdue_one(heartbeat_age, verdict):
    leader = lease("kube-system", 300)
    cluster = cluster_of(leader, lease("kube-node-lease", heartbeat_age))

    (finding,) = lease_clock.confirmed(
        cluster, lambda now: judge_leaders({"kube-scheduler": leader}, now), NOW
    )

    assert finding.verdict is verdict


@pytest.mark.parametrize(
    ("job", "verdict"),
    [
        (cronjob(), Verdict.PASSED),
        (cronjob(succeeded=3 * DAY), Verdict.FAILED),
        (cronjob("etcdctl defrag"), Verdict.FAILED),
        (cronjob("/run.sh", name="etcd-backup"), Verdict.NOT_EVALUATED),
        (cronjob(on_host=False), Verdict.NOT_EVALUATED),
        (cronjob(on_host=False, labels={"app.kubernetes.io/name": "etcd"}), Verdict.FAILED),
    ],
)
def test_only_a_recent_snapshot_of_the_clusters_own_etcd_passes(backup_verdicts, job, verdict):
    assert backup_verdicts(node("etcd"), job) == [verdict]


@pytest.mark.parametrize(
    ("arguments", "verdict"),
    [
        ([], Verdict.NOT_EVALUATED),
        (["--etcd-disable-snapshots", "false"], Verdict.NOT_EVALUATED),
        (["--etcd-disable-snapshots", "true"], Verdict.FAILED),
        (["--etcd-disable-snapshots"], Verdict.FAILED),
    ],
)
def test_rke2_fails_only_with_its_snapshots_turned_off(backup_verdicts, arguments, verdict):
    annotations = {"rke2.io/node-args": json.dumps(["server", *arguments])}

    assert backup_verdicts(node("etcd", version="v1.33.4+rke2r1", annotations=annotations)) == [
        verdict
    ]


@pytest.mark.parametrize(
    "only_node", [node("worker"), node("etcd", spec={"providerID": "kind://docker/a/a"})]
)
def test_a_managed_or_disposable_control_plane_needs_no_backup(backup_verdicts, only_node):
    with pytest.raises(NotEvaluated):
        backup_verdicts(only_node)
