"""Only an avoidable dependency of a restart fails, and only the pods that will be created are started."""

from __future__ import annotations

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.dependencies.edges import Edge
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscalers
from pytest_k8sha.models.workloads.model import Inventory
from pytest_k8sha.systems.karpenter import launches
from pytest_k8sha.whatif import findings
from pytest_k8sha.whatif.admission import Replacement, Webhook
from pytest_k8sha.whatif.future_pods import prediction
from pytest_k8sha.whatif.future_pods.prediction import Occasion
from pytest_k8sha.whatif.future_pods.trial import Start
from pytest_k8sha.whatif.future_pods.verdicts import Verdicts
from pytest_k8sha.whatif.outages import autoscalers, cluster_services
from pytest_k8sha.whatif.outages.model import running
from pytest_k8sha.whatif.outages.registries import Registries
from pytest_k8sha.whatif.outcomes import Cause, Scenario, ScenarioOutcome, WorkloadEffect
from pytest_k8sha.whatif.replicas import Source
from tests.unit.whatif.test_every_pod import READY, obj, owned, snapshot, web

WEB = "Deployment shop/web"
ROUTED = DependencyMap(
    (Edge("Ingress shop/web", "Service shop/web", 80, "route", "shop.example"),),
    {"Service shop/web": [WEB]},
)
NOW = 1_800_000_000


def pulling(image, policy="Always"):
    return owned(web(container={"image": image, "imagePullPolicy": policy}), "a")


def registry_codes(objects, calls=ROUTED):
    inventory = Source(snapshot(*objects)).inventory
    outages = Registries(inventory, calls, ()).outages(running(inventory, ()))
    return [f.code.partition(":")[0] for outage in outages for f in outage.findings]


@pytest.mark.parametrize("image", ["app:1.2.3", "app:4f9c2ab", f"app:latest@sha256:{'a' * 64}"])
def test_a_pinned_image_need_not_be_pulled_at_each_restart(image):
    assert registry_codes(pulling(image)) == ["restart-needs-registry"]
    assert not registry_codes(pulling(image, "IfNotPresent"))
    assert not registry_codes(pulling(image), DependencyMap()), "it serves no route"


@pytest.mark.parametrize("image", ["app", "app:stable", "app:3", "app:1.2-SNAPSHOT"])
def test_a_tag_that_moves_may_always_be_pulled(image):
    assert not registry_codes(pulling(image))


def test_a_pull_policy_that_admission_enforces_is_not_reported():
    other = web(container={"imagePullPolicy": "IfNotPresent"})
    other["metadata"] |= {"name": "other", "uid": "other"}
    _, pod = owned(other, "a")
    pod["spec"]["containers"] = [{"name": "app", "image": "app:1", "imagePullPolicy": "Always"}]

    assert not registry_codes([*pulling("app:1.2.3"), other, pod])


@pytest.mark.parametrize(
    ("host", "fails"),
    [
        ("shop.example", True),
        ("localhost:30500", True),
        ("web.shop.svc:5000", True),
        ("shop.example:5000", False),
    ],
)
def test_a_registry_must_not_hold_its_own_image(host, fails):
    spec = {"selector": {"app": "web"}, "ports": [{"port": 5000, "nodePort": 30500}]}
    objects = [*pulling(f"{host}/registry:2", "IfNotPresent"), obj("Service", "web", spec)]

    assert registry_codes(objects) == ["registry-needs-itself"] * fails


@pytest.mark.parametrize(
    ("phase", "policy", "resource", "is_needed"),
    [
        ("validating", "Fail", "pods", True),
        ("mutating", "Ignore", "pods", True),
        ("validating", "Ignore", "pods", False),
        ("validating", "Fail", "services", False),
    ],
)
def test_only_the_webhooks_that_a_new_pod_needs_are_listed(phase, policy, resource, is_needed):
    rule = {"apiGroups": [""], "operations": ["CREATE"], "resources": [resource]}
    configuration = {"webhooks": [{"name": "hook", "failurePolicy": policy, "rules": [rule]}]}
    source = Source(snapshot(*owned(web(), "a")))
    source.snapshot.objects[f"{phase}webhookconfigurations.admissionregistration.k8s.io"] = [
        configuration
    ]

    outages = cluster_services.webhooks(source, running(source.inventory, ()))

    assert [WEB in outage.effect for outage in outages] == [True] * is_needed


def test_the_loss_of_the_control_plane_names_the_holders_of_leases():
    source = Source(snapshot(*owned(web(), "a")))
    workloads = running(source.inventory, ())
    lease = {"spec": {"holderIdentity": "web-a_1f2e"}}

    assert WEB in cluster_services.control_plane(source, workloads, [lease]).effect
    assert WEB not in cluster_services.control_plane(source, workloads, []).effect


@pytest.mark.parametrize("mitigation", ["", "Karpenter may add nodes"])
def test_the_loss_of_an_autoscaler_names_the_workloads_that_rely_on_it(mitigation):
    source = Source(snapshot(*owned(web(), "a")))
    effects = {WEB: WorkloadEffect(WEB, 1, 0, 0, mitigation=mitigation)}
    sweep = SimpleNamespace(source=source, run=lambda loss: ScenarioOutcome(loss, effects))

    outage = autoscalers.outage("Karpenter", sweep, running(source.inventory, ()))

    assert (WEB in outage.effect) == bool(mitigation)


def cycles(*objects, node, **spec):
    deployment, pod = owned(web(**spec), node)
    pod["metadata"]["labels"] = {"app.kubernetes.io/name": "karpenter"}
    source = Source(snapshot(deployment, pod, *objects))
    karpenter = NodeAutoscalers(source.inventory).by_name["Karpenter"]
    return [f.code.partition(":")[2] for f in autoscalers.own_nodes(source, karpenter, ())]


def test_an_autoscaler_and_its_dns_need_a_node_that_it_does_not_manage():
    spare = obj("Node", "c", {}, READY)
    reserved = obj("Node", "c", {"taints": [{"key": "system", "effect": "NoSchedule"}]}, READY)
    labels = {"k8s-app": "kube-dns"}
    dns = obj("Pod", "dns", {"nodeName": "a"}, READY, namespace="kube-system", labels=labels)

    assert cycles(node="a") == ["controller"]
    assert cycles(spare, dns, node="a") == []
    assert cycles(reserved, dns, node="c") == ["dns"]
    assert cycles(reserved, dns, node="c", dnsPolicy="Default") == []


def claim(step, status, age):
    since = datetime.fromtimestamp(NOW - age, UTC).isoformat()
    state = {"type": step, "status": status, "lastTransitionTime": since}
    return obj("NodeClaim", f"claim-{age}", {}, {"conditions": [state]})


@pytest.mark.parametrize(
    ("claims", "fails"),
    [
        ([claim("Launched", "Unknown", 240), claim("Registered", "True", 9000)], True),
        ([claim("Registered", "Unknown", 700)], True),
        ([claim("Registered", "Unknown", 240)], False),
        ([claim("Registered", "Unknown", 700), claim("Registered", "True", 60)], False),
        ([obj("NodeClaim", "new", {})], False),
    ],
)
def test_a_node_pool_fails_if_its_latest_claims_are_overdue(claims, fails):
    assert bool(list(launches.failures(obj("NodePool", "pool", {}), claims, NOW))) == fails


@pytest.mark.parametrize(
    ("status", "verdicts"),
    [("longUnregistered=2", ["failed"]), ("longUnregistered: 0", []), ("", ["not evaluated"])],
)
def test_the_status_of_cluster_autoscaler_shows_machines_that_never_joined(status, verdicts):
    config_map = obj("ConfigMap", "cluster-autoscaler-status", {}) | {"data": {"status": status}}
    installed = NodeAutoscalers(Inventory(objects=lambda *_: [config_map]))

    findings = installed.by_name["Cluster Autoscaler"].failed_launches(NOW)

    assert [str(finding.verdict) for finding in findings] == verdicts


def scaled(replicas, minimum, *objects):
    target = {"kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": minimum, "maxReplicas": 2}
    copied = snapshot(*owned(web(replicas), *"ab"[:replicas]), *objects)
    scaler = obj("HorizontalPodAutoscaler", "web", spec)
    copied.objects["horizontalpodautoscalers.autoscaling"] = [scaler]
    return Source(copied)


@pytest.mark.parametrize(
    ("replicas", "minimum", "occasions"),
    [(0, 0, [Occasion.FIRST_REPLICA]), (0, 1, []), (1, 1, [Occasion.NEXT_REPLICA]), (2, 1, [])],
)
def test_a_pod_is_predicted_only_if_the_autoscaler_can_add_it(replicas, minimum, occasions):
    assert [pod.occasion for pod in prediction.predict(scaled(replicas, minimum), ())] == occasions


@pytest.mark.parametrize("pools", [[], [obj("NodePool", "pool", {})]])
def test_a_pod_without_room_fails_unless_a_node_can_be_added(pools):
    source = scaled(0, 0, *pools)
    (pod,) = prediction.predict(source, ())
    start = Start(pod, Replacement(pod.replica.pod), None, "2 Insufficient cpu.")

    assert Verdicts(source).of(start).verdict == ("not evaluated" if pools else "failed")


@pytest.mark.parametrize(
    "hooks", [[], [Webhook({"name": "a", "reinvocationPolicy": "Never"}, None)]]
)
def test_a_rejected_pod_fails_unless_a_webhook_may_change_it(hooks):
    source = scaled(0, 0)
    (pod,) = prediction.predict(source, ())
    start = Start(pod, Replacement(pod.replica.pod, webhooks=hooks), Cause("rejected", "denied"))

    assert Verdicts(source).of(start).verdict == ("not evaluated" if hooks else "failed")


def test_the_title_of_a_needless_pull_names_the_registry_and_the_workload():
    inventory = Source(snapshot(*pulling("registry.example/app:1.2.3"))).inventory

    (outage,) = Registries(inventory, ROUTED, ()).outages(running(inventory, ()))

    (finding,) = outage.findings
    assert "registry.example" in finding.title
    assert WEB in finding.title


@pytest.mark.parametrize("mitigation", ["", "Karpenter may add nodes"])
def test_the_title_of_a_loss_says_if_an_autoscaler_may_end_it(mitigation):
    cause = Cause("node-affinity", "no other node matches")
    effect = WorkloadEffect(WEB, 2, 0, 0, cause=cause, mitigation=mitigation)
    outcome = ScenarioOutcome(Scenario("lose", "node a", ("a",)), effects={WEB: effect})
    judge = Judge()

    findings.report(judge, [outcome], [WEB], ())

    (finding,) = judge.findings
    assert (finding.is_failed, finding.code) == (True, "node-affinity")
    assert ("autoscaler" in finding.title) == bool(mitigation)
