"""State checks do not pass on a stale status, or on settings that they could not read."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from pytest_k8sha import Judge
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.registry import systems
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.lint.for_systems.text_files import TextFile, mistakes_in
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems.argo_cd import checks as argo_cd
from pytest_k8sha.systems.calico.policy_rules import policy_mistakes
from pytest_k8sha.systems.cilium import checks as cilium
from pytest_k8sha.systems.cluster_api import checks as cluster_api
from pytest_k8sha.systems.external_dns import records
from pytest_k8sha.systems.flux import checks as flux
from pytest_k8sha.systems.haproxy import checks as haproxy
from pytest_k8sha.systems.kamaji import checks as kamaji
from pytest_k8sha.systems.karmada import checks as karmada
from pytest_k8sha.systems.keepalived import checks as keepalived
from pytest_k8sha.systems.kubefed import checks as kubefed
from pytest_k8sha.systems.prometheus import checks as prometheus
from pytest_k8sha.systems.submariner import checks as submariner
from pytest_k8sha.systems.vcluster import checks as vcluster

PASSED, FAILED, INCONCLUSIVE = Verdict.PASSED, Verdict.FAILED, Verdict.INCONCLUSIVE
SKIPPED = Verdict.NOT_EVALUATED


class GoodCluster:
    """Serves the objects of a system's good.yaml."""

    def __init__(self, system: str, old: str = "", new: str = "") -> None:
        text = next(
            s.fixtures / "good.yaml" for s in systems() if s.fixtures.parent.name == system
        ).read_text()
        assert old in text
        text = text.replace(old, new).replace("${now}", clock.wall().isoformat())
        self.objects = list(yaml.safe_load_all(text))
        self.kinds = [
            SimpleNamespace(group=group_of(o), kind=o["kind"], api_version="") for o in self.objects
        ]
        self.snapshot = SimpleNamespace(
            of_kind=self.of_kind,
            list=self.of_kind,
            current=self.of_kind,
            compressed=self.of_kind,
            read_only=True,
        )
        self.client = SimpleNamespace(discovery=SimpleNamespace(unavailable={}))
        self.capabilities = SimpleNamespace(missing=lambda _: [])

    def of_kind(self, _: str, kind: str, _namespace: str = "") -> list[Any]:
        return [obj for obj in self.objects if obj["kind"] == kind]

    def first(self, kind: str) -> Any:
        return self.of_kind("", kind)[0]

    def resource(self, version: str, kind: str) -> Any:
        return SimpleNamespace(
            list=lambda: self.of_kind(version, kind),
            find=lambda *_: next(iter(self.of_kind(version, kind)), None),
            get=lambda *_: self.first(kind),
        )

    def verdict(self, check: Any, *arguments: Any) -> Verdict:
        check(self, *arguments, judge := Judge())
        return judge.conclude()[0]

    def not_passed(self, check: Any) -> list[Verdict]:
        check(cluster=self, judge=(judge := Judge()))
        return [finding.verdict for finding in judge.findings if finding.verdict is not PASSED]

    def lint_remedies(self) -> dict[str, str]:
        text = files.Text("all.yaml", yaml.safe_dump_all(self.objects))
        return {finding.code: finding.remedy for finding in lint(files.Texts([text])).findings}


@pytest.mark.parametrize("check", [submariner.check_gateways, submariner.check_connections])
@pytest.mark.parametrize(
    ("age", "later_age", "verdict"), [(5, 5, PASSED), (7200, 7195, PASSED), (60, 60, FAILED)]
)
@pytest.mark.usefixtures("fake_clock")
def test_gateways_that_stopped_reporting(
    check: Any, age: int, later_age: int, verdict: Verdict
) -> None:
    """When all gateways die, their objects still say active and connected. A clock that is behind is no failure."""
    cluster, later, now = (
        GoodCluster("submariner"),
        GoodCluster("submariner"),
        clock.wall().timestamp(),
    )
    for state, seconds in ((cluster, age), (later, later_age)):
        for gateway in state.of_kind("", "Gateway"):
            gateway["metadata"]["annotations"] = {"update-timestamp": f"{now - seconds:.0f}"}
    vars(cluster)["resource"] = later.resource
    assert cluster.verdict(check) is verdict


def test_a_tunnel_that_no_health_check_tests() -> None:
    """Its status is connected, even if it carries no packet."""
    cluster = GoodCluster("submariner", "latencyRTT: {last: 1ms}")
    assert cluster.verdict(submariner.check_connections) is INCONCLUSIVE


@pytest.mark.parametrize(("observed", "verdict"), [(3, PASSED), (2, INCONCLUSIVE)])
def test_a_binding_that_the_scheduler_has_not_seen(observed: int, verdict: Verdict) -> None:
    """The conditions of a binding have no generation; the scheduler has its own field."""
    cluster = GoodCluster("karmada")
    binding = cluster.first("ResourceBinding")
    binding["metadata"]["generation"], binding["status"]["schedulerObservedGeneration"] = (
        3,
        observed,
    )
    assert cluster.verdict(karmada.check_status) is verdict


@pytest.mark.parametrize(
    ("old", "new", "verdict"),
    [
        ("", "", PASSED),
        ("NoExecute", "NoSchedule", FAILED),
        ("  taints:", "  targetClusters: {clusterNames: [east, west]}\n  taints:", PASSED),
        ("  taints:", "  targetClusters: {clusterNames: [north]}\n  taints:", INCONCLUSIVE),
        ("  taints:", "  targetClusters: {exclude: [east]}\n  taints:", INCONCLUSIVE),
        ("conditionType: Ready", "conditionType: NetworkAvailable", INCONCLUSIVE),
        ('NotIn, statusValues: ["True"]', 'In, statusValues: ["False", Unknown]', PASSED),
        ('NotIn, statusValues: ["True"]', 'In, statusValues: ["False"]', INCONCLUSIVE),
    ],
)
def test_a_taint_policy_must_apply_to_a_lost_member(old: str, new: str, verdict: Verdict) -> None:
    """A policy for other clusters or other conditions is no evidence of eviction."""
    assert GoodCluster("karmada", old, new).verdict(karmada.check_eviction) is verdict


@pytest.mark.parametrize(("paused", "verdict"), [(False, PASSED), (True, INCONCLUSIVE)])
def test_a_paused_prometheus(*, paused: bool, verdict: Verdict) -> None:
    """The operator counts a paused object as reconciled, and applies nothing."""
    cluster = GoodCluster("prometheus")
    cluster.first("Prometheus")["spec"]["paused"] = paused
    assert cluster.verdict(prometheus.check_servers, []) is verdict


@pytest.mark.parametrize(
    ("new", "verdict"),
    [
        ("track_script { proxy }", PASSED),
        ("track_script { }", FAILED),
        ("@lb1 priority 110", INCONCLUSIVE),
    ],
)
def test_a_keepalived_file_that_tracks_nothing(new: str, verdict: Verdict) -> None:
    """Neither an empty block nor a file that the rules skip passes."""
    cluster = GoodCluster("keepalived", "track_script { proxy }", new)
    assert cluster.verdict(keepalived.check_configuration, []) is verdict


@pytest.mark.parametrize(
    ("options", "verdict"),
    [("", PASSED), ("no-check", FAILED), ("no-check-ssl", FAILED), ("no-check check", PASSED)],
)
def test_a_server_overrides_its_defaults(options: str, verdict: Verdict) -> None:
    """In haproxy.cfg, the last of an option and its negation counts."""
    cluster = GoodCluster("haproxy", "12:6443", f"12:6443 {options}")
    assert cluster.verdict(haproxy.check_configuration, []) is verdict


@pytest.mark.parametrize(
    ("system", "old", "new"),
    [
        ("haproxy", "option httpchk GET /readyz", ""),
        ("keepalived", "/usr/bin/curl -sfk", "pidof haproxy"),
    ],
)
def test_a_remedy_says_that_it_needs_anonymous_access(system: str, old: str, new: str) -> None:
    """Where the health endpoints return 401, the proposed check would mark every server as down."""
    (file,) = GoodCluster(system, old, new).first("ConfigMap")["data"].items()
    (mistake,) = mistakes_in([TextFile(*file)])
    assert "without credentials" in mistake.remedy


def test_a_provider_property_without_a_name() -> None:
    """The name is optional in a DNSEndpoint, and one such object must not stop the checks."""
    endpoint = GoodCluster("external_dns", "name: aws/failover, ", "").first("DNSEndpoint")
    assert [record.name for record in records.records_of(endpoint)] == ["api.example.com"]


@pytest.mark.parametrize(
    ("thanos", "is_lost"),
    [
        ({"version": "v0.41.0"}, True),
        ({"objectStorageConfig": {"name": "bucket", "key": "config"}}, False),
        ({"objectStorageConfigFile": "/etc/bucket.yaml"}, False),
    ],
)
def test_a_thanos_sidecar_needs_object_storage(thanos: dict[str, Any], is_lost: bool) -> None:
    """Without it, the sidecar only answers queries."""
    cluster = GoodCluster("thanos")
    cluster.first("Prometheus")["spec"] = {"replicas": 2, "thanos": thanos}
    assert ("no-volume" in cluster.lint_remedies()) is is_lost


@pytest.mark.parametrize(
    ("observed", "ready", "expected"),
    [(3, 3, []), (2, 3, [INCONCLUSIVE]), (2, 1, [FAILED, INCONCLUSIVE])],
)
def test_a_stale_status_of_cluster_api(observed: int, ready: int, expected: list[Verdict]) -> None:
    """It does not pass, and does not hide a failure."""
    cluster = GoodCluster("cluster_api")
    control_plane = cluster.first("KubeadmControlPlane")
    control_plane["metadata"]["generation"] = 3
    control_plane["status"] |= {"observedGeneration": observed, "readyReplicas": ready}
    assert cluster.not_passed(cluster_api.check_availability) == expected


@pytest.mark.parametrize(
    ("ready", "is_new", "expected"), [(2, False, []), (1, False, [FAILED]), (0, True, [SKIPPED])]
)
def test_the_ready_replicas_of_a_vcluster(
    ready: int, is_new: bool, expected: list[Verdict], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two of three are still redundant."""
    monkeypatch.setattr(vcluster, "_network_gaps", lambda *_, **__: [])
    cluster = GoodCluster("vcluster", "replicas: 2", "replicas: 3")
    workload = cluster.first("Deployment")
    workload["metadata"]["creationTimestamp"] = (
        clock.wall().isoformat() if is_new else "2020-01-01T00:00:00Z"
    )
    workload["status"] = {"readyReplicas": ready}
    assert cluster.not_passed(vcluster.check_control_plane) == expected


@pytest.mark.parametrize(
    ("kind", "verdict"), [("Deployment", INCONCLUSIVE), ("ConfigMap", SKIPPED)]
)
def test_a_binding_of_unknown_health(kind: str, verdict: Verdict) -> None:
    """Before Karmada 1.12, that is normal for a kind without a health interpreter."""
    cluster = GoodCluster("karmada", "health: Healthy", "health: Unknown")
    cluster.first("ResourceBinding")["spec"]["resource"]["kind"] = kind
    assert cluster.not_passed(karmada.check_status) == [verdict]


@pytest.mark.parametrize(
    ("toleration", "evicts"),
    [
        ("operator: Exists", False),
        ("key: example.com/lost", False),
        ("key: example.com/lost, tolerationSeconds: 0", True),
        ("key: example.com/lost, value: other", True),
        ("key: other, operator: Exists", True),
        ("operator: Exists, effect: NoSchedule", True),
    ],
)
def test_a_policy_that_tolerates_the_taint(toleration: str, evicts: bool) -> None:
    """An endless toleration is a mistake only if the policy asks for failover."""
    cluster = GoodCluster(
        "karmada", "  placement:\n", f"  placement:\n    clusterTolerations: [{{{toleration}}}]\n"
    )
    assert cluster.verdict(karmada.check_eviction) is (PASSED if evicts else FAILED)
    del cluster.first("PropagationPolicy")["spec"]["failover"]
    assert cluster.verdict(karmada.check_eviction) is (PASSED if evicts else SKIPPED)


@pytest.mark.parametrize(
    ("line", "verdict"),
    [
        ("  templatePatch: 'spec: {}'", SKIPPED),
        ("      template: {metadata: {name: web}}", SKIPPED),
        ("      template: {metadata: {}, spec: {destination: {}, project: ''}}", PASSED),
    ],
)
def test_an_overridden_template_is_skipped(line: str, verdict: Verdict) -> None:
    """A generator's template without values overrides nothing."""
    assert (
        GoodCluster("argo_cd", "  template:", f"{line}\n  template:").verdict(
            argo_cd.check_settings
        )
        is verdict
    )


@pytest.mark.parametrize(
    ("old", "new", "verdict"),
    [
        ("name: web-west}", "name: web-west, status: OutOfSync}", PASSED),
        ("{sync: {status: Synced}", "{sync: {status: OutOfSync}", FAILED),
        ("{status: Healthy}", "{status: Progressing}", INCONCLUSIVE),
        ("name: web-west}", "name: web-north}", INCONCLUSIVE),
        ("  - {kind: Application, name: web-", "  - {kind: Application, name: old-", FAILED),
    ],
)
def test_the_state_of_an_application_is_read_from_itself(
    old: str, new: str, verdict: Verdict
) -> None:
    """Argo CD does not keep the copy in the status of the ApplicationSet up to date."""
    assert GoodCluster("argo_cd", old, new).verdict(argo_cd.check_status) is verdict


@pytest.mark.parametrize(
    ("system", "checks"), [("argo_cd", argo_cd), ("flux", flux), ("kubefed", kubefed)]
)
def test_the_last_status_of_a_stopped_controller_does_not_pass(system, checks) -> None:
    running = GoodCluster(system)
    stopped = GoodCluster(system, "${now}", "2025-01-01T00:00:00Z")

    assert running.verdict(checks.check_status) is PASSED
    assert stopped.verdict(checks.check_status) is INCONCLUSIVE


def test_an_application_that_the_status_does_not_list_yet_is_found_by_its_owner() -> None:
    cluster = GoodCluster("argo_cd")
    cluster.first("ApplicationSet")["status"]["resources"] = []
    cluster.first("ApplicationSet")["metadata"]["uid"] = "web"
    cluster.first("Application")["metadata"]["ownerReferences"] = [
        {"uid": "web", "controller": True}
    ]
    assert cluster.verdict(argo_cd.check_status) is PASSED


@pytest.mark.parametrize(
    ("old", "new"), [("kind: ConfigMap", "kind: Secret"), (":8443", ":{{ port }}")]
)
def test_a_missing_or_templated_file_is_listed(old: str, new: str) -> None:
    """The result names the ConfigMap."""
    cluster: Any = GoodCluster("haproxy", old, new)
    haproxy.check_configuration(cluster, [], judge := Judge())
    assert [(f.subject, f.verdict) for f in judge.findings] == [
        ("ConfigMap api-balancer/haproxy", SKIPPED)
    ]


@pytest.mark.parametrize(("policy", "deletes"), [("sync", True), ("upsert-only", False)])
def test_the_remedy_for_a_dry_run(policy: str, deletes: bool) -> None:
    """It warns if external-dns would start to delete records."""
    cluster = GoodCluster("external_dns", "--policy=sync", f"--policy={policy}, --dry-run")
    assert ("deletes" in cluster.lint_remedies()["dry-run"]) is deletes


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("", "", []),
        ("{name: node-0}", "{name: node-1}", [FAILED]),
        ("{name: node-0}", "{name: removed}", [SKIPPED]),
        ("k8s-app: cilium", "k8s-app: other", [INCONCLUSIVE]),
    ],
)
def test_a_cilium_node_without_an_agent(
    old: str, new: str, expected: list[Verdict], monkeypatch: pytest.MonkeyPatch
) -> None:
    """It fails if it runs pods, and the agents of other nodes were found."""
    cluster = GoodCluster("cilium", old, new)
    monkeypatch.setattr(cilium, "ClusterScope", lambda *_: Scope(cluster.of_kind))
    for obj in cluster.objects:
        obj["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z"
    assert cluster.not_passed(cilium.check_nodes) == expected


@pytest.mark.parametrize(
    ("protocol", "is_valid"), [("SCTP", True), ("UDPLite", False), (136, False)]
)
def test_the_protocols_with_ports_in_calico(protocol: str | int, is_valid: bool) -> None:
    """Calico accepts ports only with TCP, UDP and SCTP."""
    rule = {"action": "Allow", "protocol": protocol, "destination": {"ports": [53]}}
    policy = {"kind": "NetworkPolicy", "metadata": {"name": "p"}, "spec": {"ingress": [rule]}}
    codes = [mistake.code for mistake in policy_mistakes(policy, Scope(lambda *_: []))]
    assert codes == ([] if is_valid else ["ports-without-protocol"])


def test_a_control_plane_that_is_scaled_to_zero_is_only_skipped() -> None:
    """Unlike a stale status, a skip discards the mistakes of the object."""
    cluster = GoodCluster("kamaji")
    spec = cluster.first("TenantControlPlane")["spec"]
    spec["controlPlane"]["deployment"]["replicas"] = 0
    spec["networkProfile"] = {"podCidr": "10.0.0.0/16", "serviceCidr": "10.0.0.0/16"}
    assert cluster.not_passed(kamaji.check_availability) == [SKIPPED]
