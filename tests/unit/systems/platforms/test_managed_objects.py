"""No remedy or patch edits what a platform reverts, and no failure or user's workload is hidden for that."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.networking.dns_advice import DnsAdvice
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.workloads import inventory
from pytest_k8sha.models.workloads.managers import manager_of
from pytest_k8sha.models.workloads.model import Workload
from pytest_k8sha.plugin.fixture_support import inline_checks
from pytest_k8sha.plugin.recording.managed_objects import ManagedObjects
from tests.unit import workload_sample as sample
from tests.unit.models.diagnosis.test_health import make
from tests.unit.systems.platforms.sample import (
    EKS,
    EKS_ADD_ON,
    GKE,
    MONITORING,
    RECONCILED,
    cluster_of,
    deployment,
    k3s_addon,
    ready_pod,
    release,
)

CSV = make("operators.coreos.com/v1alpha1/ClusterServiceVersion")
AKS_LABEL = {"kubernetes.azure.com/managedby": "aks"}
OPERAND = {"operator.openshift.io/spec-hash": "1"}
DNS_SERVICE = make("v1/Service", "kube-dns", namespace="kube-system")


def adapted(check, obj, *others, version=GKE, **details):
    finding = Finding.failed(obj, "a fault", remedy="edit it", **details)
    cluster = cluster_of(obj, *others, version=version)
    return ManagedObjects(cluster, inline_checks.find(check).spec).adapt(finding)


def patch_of(obj):
    return Fix("Scale it.", (changes.patch(obj, {"spec": {"replicas": 3}}),))


@pytest.mark.parametrize(
    ("service", "marks", "name", "is_configurable"),
    [
        ("GKE", RECONCILED, "GKE", False),
        ("AKS", RECONCILED, "AKS", False),
        ("AKS", {"labels": AKS_LABEL}, "AKS", False),
        ("EKS", EKS_ADD_ON, "EKS", True),
        ("", k3s_addon("coredns"), "k3s", False),
        ("", k3s_addon("my-shop"), "the deploy controller", True),
        ("", release("traefik", "traefik-27.0.201_up27.0.2"), "k3s", True),
        ("", release("rke2-coredns"), "RKE2", True),
        ("", {"namespace": "openshift-console", "annotations": OPERAND}, "OpenShift", False),
        ("", MONITORING, "OpenShift", True),
        ("", {"namespace": "operators", "owner": CSV}, "OLM", True),
    ],
)
def test_each_platform_recognizes_its_objects(service, marks, name, is_configurable):
    manager = manager_of(deployment(**marks), service)

    assert (manager.name, bool(manager.settings)) == (name, is_configurable)


@pytest.mark.parametrize(
    ("service", "marks"),
    [
        ("", RECONCILED),
        ("GKE", {}),
        ("GKE", {**RECONCILED, "namespace": "shop"}),
        ("AKS", {"labels": AKS_LABEL, "namespace": "shop"}),
        ("AKS", {"labels": {**AKS_LABEL, "addonmanager.kubernetes.io/mode": "EnsureExists"}}),
        ("EKS", {"labels": {"eks.amazonaws.com/component": "coredns"}}),
        ("", release("traefik", "traefik-28.0.0")),
        ("", {"namespace": "openshift-monitoring"}),
        ("", {"namespace": "shop", "annotations": OPERAND}),
    ],
)
def test_a_copied_label_or_a_system_namespace_does_not_make_an_object_the_platforms(service, marks):
    assert manager_of(deployment(**marks), service) is None


def test_a_setting_that_users_cannot_change_is_a_suggestion_without_a_patch():
    add_on = deployment(**RECONCILED)

    finding = adapted("AVL-WRK-001", add_on, fix=patch_of(add_on))

    assert finding.is_failed
    assert finding.suggestion
    assert finding.fix is None


def test_a_users_workload_keeps_its_remedy_and_patch():
    workload = deployment()

    finding = adapted("AVL-WRK-001", workload, fix=patch_of(workload))

    assert (finding.remedy, finding.fix, finding.suggestion) == (
        "edit it",
        patch_of(workload),
        False,
    )


def test_a_remedy_without_a_patch_names_the_helm_release_that_would_revert_it():
    field = "spec.template.spec.topologySpreadConstraints"
    of_helm = deployment(**release("edge"))

    def remedy(obj, **details):
        return adapted("AVL-SPR-001", obj, field=field, **details).remedy

    assert remedy(of_helm).startswith("edit it. Helm release kube-system/edge ")
    assert remedy(of_helm, fix=patch_of(of_helm)) == "edit it"
    assert remedy(deployment()) == "edit it"


def test_a_setting_that_users_can_change_stays_a_problem_and_says_where():
    finding = adapted("AVL-WRK-001", deployment(**release("rke2-coredns")))

    assert not finding.suggestion
    assert "HelmChartConfig kube-system/rke2-coredns" in finding.remedy


@pytest.mark.parametrize(
    ("field", "is_suggestion"),
    [("spec.replicas", True), ("spec.template.spec.containers[name=a].resources", False)],
)
def test_a_subscription_changes_only_some_fields(field, is_suggestion):
    assert adapted("AVL-WRK-001", deployment(owner=CSV), field=field).suggestion is is_suggestion


@pytest.mark.parametrize("check", ["AVL-RUN-002", "AVL-WIF-002", "RST-COV-001", "TEN-ACC-008"])
def test_an_outage_a_loss_or_an_exposure_of_an_add_on_stays_a_problem(check):
    assert not adapted(check, deployment(**RECONCILED), field="spec.replicas").suggestion


def test_a_lost_quorum_keeps_its_remedy():
    assert (
        adapted("AVL-WIF-001", deployment(**RECONCILED), code="control-plane").remedy == "edit it"
    )


def test_managed_replicas_on_one_node_are_moved_and_not_edited():
    pods = [ready_pod("dns-a"), ready_pod("dns-b")]

    finding = adapted("AVL-WIF-002", deployment(**RECONCILED), *pods, code="replicas-colocated")

    steps = ["`kubectl cordon a`", "`kubectl -n kube-system delete pod dns-a`", "uncordon"]
    assert sorted(steps, key=finding.remedy.index) == steps
    assert "edit it" not in finding.remedy


def test_a_rehearsal_names_the_resource_from_which_an_operator_generates_a_workload():
    generated = deployment(owner=make("example.com/v1/Cache", "sessions"))

    assert "Cache sessions" in adapted("AVL-WIF-002", generated).remedy


@pytest.mark.parametrize(("version", "has_setting"), [("v1.24.6", False), ("v1.25.4", True)])
def test_a_setting_of_openshifts_monitoring_is_named_only_if_it_exists(version, has_setting):
    field = "spec.template.spec.topologySpreadConstraints"

    finding = adapted("AVL-SPR-001", deployment(**MONITORING), version=version, field=field)

    assert ("cluster-monitoring-config" in finding.remedy) is has_setting


def test_the_storage_of_openshifts_prometheus_is_set_in_its_config_map():
    prometheus = make("monitoring.coreos.com/v1/Prometheus", **MONITORING)

    finding = adapted("AVL-PRM-003", prometheus, code="no-volume", field="spec.storage")

    assert not finding.suggestion
    assert "cluster-monitoring-config" in finding.remedy


@pytest.fixture
def dns_advice(monkeypatch):
    def of(dns, *others, pods, version):
        system = SimpleNamespace(
            workloads=[Workload(obj) for obj in (dns, *others)],
            services_of=lambda workload: [DNS_SERVICE] if workload.obj is dns else [],
        )
        monkeypatch.setattr(inventory, "read", lambda *_: system)
        monkeypatch.setattr(DnsAdvice, "_shared_node", lambda *_: None)
        return DnsAdvice(cluster_of(version=version), DNS_SERVICE, list(map(ready_pod, pods)))

    return of


def test_a_managed_dns_on_one_node_is_a_problem_of_its_real_deployment(dns_advice):
    dns = deployment(**RECONCILED)

    advice = dns_advice(dns, pods=["dns-a", "dns-b"], version=GKE).spread("node")

    assert advice["caused_by"].object == ObjectRef.of(dns)
    assert advice["fix"] is None
    assert "delete pod dns-a" in advice["remedy"]


@pytest.mark.parametrize(
    ("marks", "version", "step"),
    [(k3s_addon("coredns"), "v1.33.4+k3s1", "--replicas=2"), (EKS_ADD_ON, EKS, "EKS add-on")],
)
def test_a_single_dns_pod_is_scaled_where_the_platform_keeps_it(dns_advice, marks, version, step):
    advice = dns_advice(deployment(**marks), pods=["dns-a"], version=version).add_replica()

    assert step in advice["remedy"]
    assert "fix" not in advice


def test_an_autoscaled_dns_is_scaled_through_the_config_map_of_its_autoscaler(dns_advice):
    template = {"spec": {"containers": [{"name": "a", "args": ["--configmap=dns-size"]}]}}
    autoscaler = deployment("dns-autoscaler", spec={"template": template}, **RECONCILED)

    advice = dns_advice(deployment(**RECONCILED), autoscaler, pods=["dns-a"], version=GKE)

    assert "ConfigMap dns-size" in advice.add_replica()["remedy"]


@pytest.mark.parametrize(
    ("domain", "zones", "key"), [("zone", 3, ZONE), ("node", 3, ZONE), ("node", 1, HOSTNAME)]
)
def test_the_constraint_for_an_unmanaged_dns_spreads_the_new_pods_as_far_as_possible(
    monkeypatch, domain, zones, key
):
    dns = sample.workload("dns", replicas=2)
    pods = sample.pods(dns, "node-0", "node-0")
    service = sample.service(app="dns")
    system = sample.inventory(dns, pods=pods, services=[service], nodes=sample.nodes(3, zones))
    monkeypatch.setattr(inventory, "read", lambda *_: system)
    monkeypatch.setattr(DnsAdvice, "_shared_node", lambda *_: None)
    monkeypatch.setattr(DnsAdvice, "_may_patch", lambda *_: False)

    advice = DnsAdvice(cluster_of(), service, pods).spread(domain)

    assert f"topologyKey: {key}," in advice["remedy"]
    assert "matchLabelKeys: [pod-template-hash]" in advice["remedy"]
    assert "labelSelector: app=dns" in advice["remedy"]
