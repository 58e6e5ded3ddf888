"""Mistakes that the API server accepts are reported, and their corrected forms are not."""

from __future__ import annotations

import shutil

import pytest
import yaml

from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files
from tests.third_party import program

KINDS = {
    "Schedule": "velero.io/v1",
    "ScheduledBackup": "postgresql.cnpg.io/v1",
    "RecurringJob": "longhorn.io/v1beta2",
    "ScaledObject": "keda.sh/v1alpha1",
    "StatefulSet": "apps/v1",
    "NetworkPolicy": "networking.k8s.io/v1",
    "PrometheusRule": "monitoring.coreos.com/v1",
    "Kustomization": "kustomize.toolkit.fluxcd.io/v1",
    **dict.fromkeys(["Application", "AppProject", "CronWorkflow"], "argoproj.io/v1alpha1"),
}


def obj(kind, **spec):
    return {
        "apiVersion": KINDS[kind],
        "kind": kind,
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": spec,
    }


def workload(image="web:1", replicas=1, **container):
    pod = {"containers": [{"name": "main", "image": image, **container}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": pod}
    selector = {"matchLabels": {"app": "web"}}
    return obj(
        "StatefulSet", serviceName="web", replicas=replicas, selector=selector, template=template
    )


@pytest.fixture
def codes(tmp_path):
    def lint(rule, *objects):
        (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(objects))
        return [f.code for f in linter.lint(files.read([tmp_path])).findings if f.rule.id == rule]

    return lint


@pytest.mark.parametrize(
    ("resource", "is_wrong"),
    [
        (obj("Schedule", schedule="0 0 3 * * *"), True),
        (obj("Schedule", schedule="CRON_TZ=Europe/Oslo 0 3 * * *"), False),
        (obj("Schedule", schedule="@every 6h"), False),
        (obj("Schedule", schedule="${SCHEDULE}"), False),
        (obj("Schedule", schedule="<schedule>"), False),
        (obj("ScheduledBackup", schedule="0 3 * * *"), True),
        (obj("ScheduledBackup", schedule="0 0 3 * * *"), False),
        (obj("ScheduledBackup", schedule="@daily"), False),
        (obj("RecurringJob", cron="0 24 * * *"), True),
        (obj("RecurringJob", cron="0 0/6 * * ?"), False),
        (obj("CronWorkflow", schedules=["0 3 * * *", "0 3 * *"]), True),
        (
            obj("ScaledObject", triggers=[{"type": "cron", "metadata": {"start": "0 6 * * 1-7"}}]),
            True,
        ),
    ],
)
def test_a_schedule_is_read_as_its_controller_reads_it(codes, resource, is_wrong):
    assert codes("LNT-120", resource) == ["invalid-schedule"] * is_wrong


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({}, ""),
        ({"sourceRepos": ["https://git.example.com/other/*"]}, "sourceRepos"),
        ({"sourceRepos": ["https://git.example.com/Shop/web"]}, ""),
        ({"sourceRepos": ["!https://git.example.com/other/*"]}, ""),
        ({"destinations": [{"server": "*", "namespace": "test-*"}]}, "destinations"),
        ({"destinations": [{"server": "https://west", "namespace": "*"}]}, "destinations"),
        ({"destinations": [{"name": "east", "namespace": "*"}]}, ""),
        ({"clusterResourceWhitelist": []}, "clusterResourceWhitelist"),
    ],
)
def test_a_project_must_permit_its_application(codes, change, field):
    permitted = {
        "sourceRepos": ["*"],
        "destinations": [{"server": "https://east", "namespace": "st*"}],
        "clusterResourceWhitelist": [{"group": "*", "kind": "*"}],
    }
    application = obj(
        "Application",
        project="web",
        sources=[{"repoURL": "https://git.example.com/shop/web.git"}],
        destination={"server": "https://east", "namespace": "store"},
        syncPolicy={"syncOptions": ["CreateNamespace=true"]},
    )
    expected = [f"not-permitted:{field}"] if field else []
    assert codes("LNT-020", obj("AppProject", **permitted | change), application) == expected


@pytest.mark.parametrize(
    ("app", "has_pods", "is_wrong"),
    [("edge", True, True), ("web", True, False), ("edge", False, False)],
)
def test_a_separate_pod_selector_must_match_in_its_own_namespace(codes, app, has_pods, is_wrong):
    peers = [
        {"namespaceSelector": {"matchLabels": {"team": "edge"}}},
        {"podSelector": {"matchLabels": {"app": app}}},
    ]
    policy = obj("NetworkPolicy", podSelector={}, ingress=[{"from": peers}])
    assert (
        codes("LNT-081", policy, *[workload()] * has_pods) == ["selectors-not-combined"] * is_wrong
    )


@pytest.mark.parametrize(
    ("image", "line", "votes"),
    [
        ("redis:7", "redis-server /etc/sentinel.conf --sentinel", True),
        ("valkey/valkey:8", "valkey-sentinel /etc/sentinel.conf", True),
        ("redis:7", "redis-cli -h redis-sentinel ping", False),
        ("quay.io/coreos/etcd:v3.5.9", "etcd", True),
        ("quay.io/coreos/etcd:v3.5.9", "etcd grpc-proxy start", False),
        ("zookeeper:3.9", "", True),
        ("pravega/zookeeper-operator:0.2", "", False),
    ],
)
def test_plain_workloads_that_vote_need_an_odd_number(codes, image, line, votes):
    assert codes("LNT-118", workload(image, 2, args=line.split())) == ["even-quorum"] * votes
    assert codes("LNT-118", workload(image, 3, args=line.split())) == []


@pytest.mark.parametrize(
    ("raw", "hourly", "is_wrong"), [("36h", "1y", True), ("3d", "1y", False), ("1d", "1d", False)]
)
def test_an_old_compactor_must_keep_what_it_should_downsample(codes, raw, hourly, is_wrong):
    args = [
        "compact",
        "--wait",
        f"--retention.resolution-raw={raw}",
        f"--retention.resolution-1h={hourly}",
    ]
    assert (
        codes("LNT-075", workload("thanosio/thanos:v0.20.0", args=args))
        == ["retention-too-short"] * is_wrong
    )


@pytest.mark.parametrize(
    ("expr", "wait", "is_wrong"),
    [
        ('redis_uptime_in_seconds{job="cache"} < 120', "10m", True),
        ("300 > (time() - node_boot_time_seconds)", "5m", True),
        ("redis_uptime_in_seconds < 600", "1m", False),
        ("redis_uptime_in_seconds > 60", "5m", False),
        ("site_uptime < 99", "5m", False),
    ],
)
def test_a_low_uptime_must_last_as_long_as_for(codes, expr, wait, is_wrong):
    rules = obj(
        "PrometheusRule",
        groups=[{"name": "a", "rules": [{"alert": "Restarted", "expr": expr, "for": wait}]}],
    )
    assert codes("LNT-068", rules) == ["for-outlasts-age"] * is_wrong


@pytest.mark.parametrize(
    ("script", "setting", "is_wrong"),
    [
        ("DAY=monday\necho ${DAY}", "", True),
        ("for DAY in a b; do\necho ${DAY}\ndone", "", True),
        ("DAY=monday\necho $${DAY} $DAY ${REGION} ${FROM_A_SECRET}", "", False),
        ("DAY=${DAY}\necho $DAY", "", False),
        ("DAY=monday\necho ${DAY}", "disabled", False),
        ("DAY=monday\necho ${DAY}", "no postBuild", False),
    ],
)
def test_flux_must_not_substitute_the_variables_of_a_script(
    codes, tmp_path, script, setting, is_wrong
):
    if not shutil.which("kustomize"):
        program("kubectl")
    server = workload(command=["sh", "-c", script])
    server["metadata"]["annotations"] = {"kustomize.toolkit.fluxcd.io/substitute": setting}
    (tmp_path / "apps").mkdir()
    (tmp_path / "apps/web.yaml").write_text(yaml.safe_dump(server))
    release = obj(
        "Kustomization", path="./apps", sourceRef={"kind": "GitRepository", "name": "flux-system"}
    )
    release["spec"] |= (
        {} if setting == "no postBuild" else {"postBuild": {"substitute": {"REGION": "east"}}}
    )
    assert codes("LNT-008", release) == ["replaced-by-flux"] * is_wrong


@pytest.fixture
def remedies(tmp_path):
    def lint(rule, *objects):
        (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(objects))
        findings = linter.lint(files.read([tmp_path])).findings
        return [f.remedy for f in findings if f.rule.id == rule]

    return lint


@pytest.mark.parametrize("replicas", [2, 6])
def test_a_new_replica_of_etcd_is_registered_as_a_member(remedies, replicas):
    """A pod that is only added crashes, and one that is only removed remains a voting member."""
    (remedy,) = remedies("LNT-118", workload("registry.k8s.io/etcd:3.6.5-0", replicas))

    assert "etcdctl member add" in remedy
    assert "--initial-cluster-state=existing" in remedy


def test_a_new_replica_of_zookeeper_needs_a_restart_of_the_others(remedies):
    """A member with the old list does not follow the new one if that becomes the leader."""
    (remedy,) = remedies("LNT-118", workload("zookeeper:3.8.0", 2))

    assert "list of servers" in remedy
    assert "until it restarts" in remedy


def published(*names):
    annotations = {f"external-dns.alpha.kubernetes.io/{name}": "a.example.com" for name in names}
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "annotations": annotations},
        "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
    }


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("hostnames", "hostname"),
        ("external-hostname", "hostname"),
        ("internal-hostnames", "internal-hostname"),
    ],
)
def test_a_misspelled_host_name_keeps_the_address_that_it_means(remedies, written, meant):
    (remedy,) = remedies("LNT-061", published(written))

    assert remedy.split()[-1] == meant
    assert remedies("LNT-061", published(meant)) == []


def test_a_misspelled_annotation_is_not_renamed_over_the_one_that_works(remedies):
    (remedy,) = remedies("LNT-061", published("hostname", "hostnames"))

    assert remedy.startswith("remove")
