"""Workloads of any kind, and the rules over the pods that run."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.availability.networking import selector_targets
from pytest_k8sha.checks.availability.workloads import conflicts, references
from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.checks.availability.workloads.pod_placement import replacements, spread
from pytest_k8sha.checks.availability.workloads.pod_specs import (
    container_probes,
    container_shutdown,
    containers,
)
from pytest_k8sha.checks.availability.workloads.scaling import autoscalers, scale_down
from pytest_k8sha.core.kubernetes.label_index import LabelIndex, SelectorIndex
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.models.workloads import owners
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.unit.workload_sample import (
    bad,
    budget,
    inventory,
    pods,
    service,
    thing,
    verdicts,
    workload,
)

RESOURCES = {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "16Mi"}}
MAIN = {"name": "main", "image": "app:1", "resources": RESOURCES}


def resource(kind: str, name: str, owner: Object | None = None, **spec: Any) -> Object:
    obj = thing(kind, name, **spec) | {"apiVersion": "example.com/v1"}
    obj["metadata"]["uid"] = f"u-{kind}-{name}"
    return owned(obj, owner) if owner else obj


def owned(obj: Object, owner: Object) -> Object:
    reference = {
        "apiVersion": owner.get("apiVersion", "v1"),
        "kind": owner["kind"],
        "controller": True,
    }
    obj["metadata"]["ownerReferences"] = [
        reference | {key: owner["metadata"][key] for key in ("name", "uid")}
    ]
    return obj


def pods_below(owner: Object, *nodes: str, container: str = "main", **spec: Any) -> list[Object]:
    created = pods(workload(owner["metadata"]["name"], labels={"app": "web"}), *nodes)
    for pod in created:
        owned(pod, owner)["spec"].update(containers=[MAIN | {"name": container}], **spec)
    return created


def cluster(*objects: Object, workloads: tuple[Workload, ...] = (), **lists: Any) -> Inventory:
    read = inventory(*workloads, **lists)
    read.objects = lambda _group, kind: [obj for obj in objects if obj["kind"] == kind]
    return owners.complete(read, lambda _obj: None)


def replicas(read: Inventory) -> dict[str, int]:
    return {str(each): each.replicas for each in read.scalable}


def codes(results: Any) -> list[str]:
    return [result.code for result in bad(results)]


def test_the_components_of_one_owner_are_separate_workloads() -> None:
    """ZooKeeper on other nodes does not hide brokers that share one."""
    top = resource("Kafka", "bus")
    brokers, quorum = resource("PodSet", "brokers", top), resource("PodSet", "quorum", top)
    running = pods_below(brokers, "node-0", "node-0", container="kafka")
    running += pods_below(quorum, "node-1", "node-2", container="zookeeper")
    results = verdicts(spread.placement(cluster(top, brokers, quorum, pods=running)))
    assert results["Kafka shop/bus (kafka) over nodes"] is Verdict.FAILED
    assert results["Kafka shop/bus (zookeeper) over nodes"] is Verdict.PASSED


def test_pods_that_end_are_no_workload() -> None:
    """A workflow is named as skipped; a Job is not."""
    flow = resource("Workflow", "build")
    running = pods_below(flow, "node-0", restartPolicy="Never") + pods_below(
        resource("Job", "night"), "node-0"
    )
    assert verdicts(references.replicas(cluster(flow, pods=running), 2)) == {
        "Workflow shop/build": Verdict.NOT_EVALUATED
    }


def test_a_service_that_owns_pods_is_no_workload() -> None:
    """A virtual cluster gives all its pods this owner. They are named as skipped."""
    owner = resource("Service", "virtual") | {"apiVersion": "v1"}
    assert verdicts(references.replicas(cluster(pods=pods_below(owner, "node-0")), 2)) == {
        "Service shop/virtual": Verdict.NOT_EVALUATED
    }


def test_a_cycle_of_owners_ends() -> None:
    """The API server accepts it."""
    first = resource("A", "a")
    second = resource("B", "b", first)
    assert replicas(cluster(owned(first, second), second, pods=pods_below(first, "node-0"))) == {
        "B shop/b": 1
    }


@pytest.mark.parametrize("kind", ["ReplicationController", "CloneSet", "StatefulSet"])
def test_any_kind_with_a_template_is_checked_by_it(kind: str) -> None:
    """Users edit it directly, so remedies keep their fields. OpenKruise has its own StatefulSet."""
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [MAIN]}}
    obj = resource(kind, "web", replicas=2, selector={"app": "web"}, template=template)
    read = cluster(obj, pods=pods_below(obj, "node-0"))
    assert [result.remedy for result in bad(references.replicas(read, 3))] == [
        "set spec.replicas: 3"
    ]
    assert verdicts(updates.rollout(read)) == {f"{kind} shop/web": Verdict.NOT_EVALUATED}


def test_one_deployment_for_each_replica_is_one_workload() -> None:
    """As Rook runs its monitors. Another component of the same owner stays separate."""
    top = resource("CephCluster", "ceph")
    members = [
        workload(name, replicas=1, labels={"app": name[:3], "id": name}, pod={"containers": [MAIN]})
        for name in ("mon-a", "mon-b", "mon-c", "mgr-a")
    ]
    for member in members:
        owned(member.obj, top)
    read = cluster(
        top,
        workloads=tuple(members),
        budgets=[budget("mon", "mon", maxUnavailable=1)],
        services=[service("mgr", "mgr")],
    )
    assert replicas(read) == {"CephCluster shop/ceph (main)": 3, "Deployment shop/mgr-a": 1}
    [single] = bad(references.replicas(read, 2))
    assert "CephCluster ceph" in single.remedy
    assert "spec.replicas" not in single.remedy


def test_one_unreadable_owner_for_each_pod_is_one_workload() -> None:
    """Their common owner is unknown, but a Service selects them all."""
    running = [
        pod for n in range(3) for pod in pods_below(resource("Store", f"kv-{n}"), f"node-{n}")
    ]
    assert replicas(cluster(pods=running, services=[service()])) == {"Store shop/kv* (main)": 3}


def test_max_unavailable_counts_replicas_that_the_budget_does_not_select() -> None:
    """Two of three must stay, and the budget selects only the leader."""
    web = workload()
    running = pods(web, "node-0", "node-1", "node-2")
    running[0]["metadata"]["labels"]["role"] = "leader"
    leader = thing(
        "PodDisruptionBudget", selector={"matchLabels": {"role": "leader"}}, maxUnavailable=1
    )
    assert codes(budgets.satisfiable(inventory(web, pods=running, budgets=[leader]))) == [
        "blocks-eviction"
    ]


@pytest.mark.parametrize(
    ("bound", "expected"), [({"maxUnavailable": 1}, ["sync-failed"]), ({"minAvailable": 2}, [])]
)
def test_a_budget_that_also_selects_a_job_cannot_be_counted(
    bound: Object, expected: list[str]
) -> None:
    """Only a number in minAvailable works without a scale subresource."""
    read = inventory(
        workload(), pods=pods_below(resource("Job", "migrate"), "node-0"), budgets=[budget(**bound)]
    )
    assert codes(budgets.satisfiable(read)) == expected


@pytest.mark.parametrize(
    ("kind", "label", "verdict"),
    [
        ("PodDisruptionBudget", {"upgrading": "true"}, Verdict.NOT_EVALUATED),
        ("PodDisruptionBudget", {"rolle": "replica"}, Verdict.FAILED),
        ("Service", {"role": "primary"}, Verdict.FAILED),
    ],
)
def test_a_selector_for_a_later_label(kind: str, label: Object, verdict: Verdict) -> None:
    """A misspelt label and a Service without its primary still fail."""
    web = workload()
    running = pods(web, "node-0", "node-1", "node-2")
    running[0]["metadata"]["labels"]["role"] = "replica"
    selector = {"app": "web", **label}
    lists = {"services": [thing(kind, selector=selector)]}
    if kind != "Service":
        lists = {"budgets": [thing(kind, selector={"matchLabels": selector})]}
    assert [
        result.verdict
        for result in selector_targets.selectors(inventory(web, pods=running, **lists))
    ] == [verdict]


def with_running(template: list[Object], running: list[Object], **lists: Any) -> Inventory:
    web = workload(pod={"containers": template})
    created = pods(web, "node-0")
    created[0]["spec"]["containers"] = running
    return inventory(web, pods=created, **lists)


def test_a_gateway_is_checked_as_its_pods_have_it() -> None:
    """Istio's webhook completes a container with ``image: auto``. Without a pod it is skipped."""
    proxy = {"name": "istio-proxy", "image": "auto"}
    completed = proxy | {
        "image": "proxy:1.2",
        "resources": RESOURCES,
        "readinessProbe": {"tcpSocket": {"port": 1}},
    }
    for rule in (containers.images, containers.resources, container_probes.probes):
        assert [
            r.verdict for r in rule(with_running([proxy], [completed], services=[service()]))
        ] == [Verdict.PASSED]
        assert [
            r.verdict
            for r in rule(inventory(workload(pod={"containers": [proxy]}), services=[service()]))
        ] == [Verdict.NOT_EVALUATED]


def test_an_injected_sidecar_is_checked() -> None:
    """Without requests it also stops an autoscaler. Its named port is a valid target."""
    sidecar = {
        "name": "proxy",
        "image": "proxy:latest",
        "ports": [{"name": "http", "containerPort": 81}],
    }
    scaler = thing("HorizontalPodAutoscaler", scaleTargetRef={"kind": "Deployment", "name": "web"})
    scaler["spec"] |= {"minReplicas": 2, "maxReplicas": 5}
    read = with_running([MAIN], [MAIN, sidecar], services=[service()], autoscalers=[scaler])
    for rule in (
        containers.images,
        containers.resources,
        partial(autoscalers.autoscalers, real=False),
    ):
        [result] = bad(rule(read))
        assert "injects" in result.remedy
    assert not bad(selector_targets.selectors(read))


def test_a_service_port_on_a_native_sidecar() -> None:
    """The sidecar needs the probes. The main container needs the preStop hook, as it is stopped first."""
    sidecar = {
        "name": "proxy",
        "restartPolicy": "Always",
        "ports": [{"name": "http", "containerPort": 81}],
    }
    read = inventory(
        workload(pod={"containers": [MAIN], "initContainers": [sidecar]}), services=[service()]
    )
    assert [result.subject.split()[-1] for result in container_probes.probes(read)] == ["proxy"]
    assert [result.subject.split()[-1] for result in container_shutdown.shutdown(read)] == ["main"]


@pytest.mark.parametrize("minimum", [0, 1, None])
def test_keda_is_configured_in_its_scaled_object(minimum: int | None) -> None:
    """Its autoscaler has a minimum of 1 for both 0 and 1; without the ScaledObject the result is inconclusive."""
    source = resource("ScaledObject", "queue", minReplicaCount=minimum)
    scaler = thing(
        "HorizontalPodAutoscaler",
        scaleTargetRef={"kind": "Deployment", "name": "web"},
        maxReplicas=9,
    )
    scaler["spec"]["behavior"] = {"scaleDown": {"stabilizationWindowSeconds": 0}}
    web = workload(replicas=1, pod={"containers": [MAIN]})
    objects = [] if minimum is None else [source]
    read = cluster(
        *objects, workloads=(web,), autoscalers=[owned(scaler, source)], services=[service()]
    )
    results = [*references.replicas(read, 2), *autoscalers.autoscalers(read, real=False)]
    assert [result.verdict for result in results] == {
        0: [Verdict.NOT_EVALUATED, Verdict.PASSED],
        1: [Verdict.FAILED, Verdict.FAILED],
        None: [Verdict.INCONCLUSIVE, Verdict.INCONCLUSIVE],
    }[minimum]
    assert all(result.is_inconclusive for result in results) is (minimum is None)
    for result in bad([*results, *scale_down.dips(read)]):
        assert "ScaledObject queue" in result.remedy


def test_a_knative_revision_has_its_own_minimum() -> None:
    """It is 0 by default."""
    web = workload(replicas=1)
    web.obj["metadata"]["labels"] = {"serving.knative.dev/revision": "web-1"}
    assert verdicts(references.replicas(inventory(web, services=[service()]), 2)) == {
        str(web): Verdict.NOT_EVALUATED
    }
    web.obj["metadata"]["annotations"] = {"autoscaling.knative.dev/min-scale": "1"}
    assert (
        "min-scale: 2"
        in bad(references.replicas(inventory(web, services=[service()]), 2))[0].remedy
    )


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_a_single_worker_is_no_problem(kind: str, tmp_path: Path) -> None:
    """The linter reports it once if the manifests have no Service, since its Service may be elsewhere."""
    worker = workload(
        kind=kind, replicas=1, pod={"containers": [MAIN]}, selector={"matchLabels": {"app": "web"}}
    )
    read = inventory(worker, pods=pods(worker, "node-0"))
    rules = [
        *(partial(references.replicas, least=least) for least in (2, 3)),
        *(
            references.stateful_services,
            budgets.coverage,
            updates.rollout,
            conflicts.shared_selectors,
        ),
        *(spread.spread_constraints, replacements.replaceable, spread.placement, spread.losses),
        *(
            container_probes.probes,
            container_probes.distinct_probes,
            container_shutdown.shutdown,
            containers.resources,
            containers.images,
        ),
    ]
    assert codes(result for rule in rules for result in rule(read)) == []
    assert linted(tmp_path, worker.obj | {"apiVersion": "apps/v1"}) == {"AVL-WRK-001"}


def anti_affinity(key: str, **term: Any) -> Object:
    required = [{"topologyKey": key, "labelSelector": {"matchLabels": {"app": "web"}}, **term}]
    return {
        "affinity": {
            "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}
        }
    }


def claim(name: str) -> Object:
    return {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]}


@pytest.mark.parametrize(
    ("count", "pod", "code"),
    [
        (3, anti_affinity(ZONE), "anti-affinity"),
        (2, anti_affinity(ZONE), ""),
        (3, anti_affinity(HOSTNAME, matchLabelKeys=["pod-template-hash"]), ""),
        (3, {"containers": [{"ports": [{"containerPort": 80, "hostPort": 80}]}]}, "host-port"),
        (3, {"hostNetwork": True, "containers": [{"ports": [{"containerPort": 80}]}]}, "host-port"),
        (1, claim("block"), "volume"),
        (1, claim("block") | {"nodeSelector": {HOSTNAME: "node-0"}}, ""),
        (1, claim("shared"), ""),
        (1, {"containers": [{"resources": {"requests": {"memory": "2Gi"}}}]}, "quota"),
    ],
)
def test_an_update_needs_room_for_one_more_pod(count: int, pod: Object, code: str) -> None:
    """The default of 25% is 0 for up to three replicas. No remedy asks for 0 then, or for two pods on a claim."""
    objects = [
        thing("PersistentVolumeClaim", "block", accessModes=["ReadWriteOnce"]),
        thing("PersistentVolumeClaim", "shared", accessModes=["ReadWriteMany"]),
        thing("ResourceQuota")
        | {"status": {"hard": {"requests.memory": "3Gi"}, "used": {"requests.memory": "2Gi"}}},
    ]
    for strategy in ({}, {"rollingUpdate": {"maxUnavailable": "100%"}}, {"type": "Recreate"}):
        web = workload(replicas=count, pod={"containers": [MAIN], **pod}, strategy=strategy)
        running = pods(web, *[f"node-{n}" for n in range(count)])
        [result] = updates.rollout(
            cluster(*objects, workloads=(web,), pods=running, services=[service()])
        )
        second_pod_on_claim = result.is_failed and "volumes" in pod
        assert ("maxUnavailable: 0" in result.remedy) is not bool(code or second_pod_on_claim)
        if not strategy:
            assert codes([result]) == ([f"surge-pod-blocked:{code}"] if code else [])


def test_without_nodes_the_room_for_an_update_is_unknown() -> None:
    """As in the linter."""
    [result] = updates.rollout(
        inventory(workload(pod={"containers": [MAIN], **anti_affinity(ZONE)}), nodes=[])
    )
    assert result.is_inconclusive


def linted(folder: Path, *objects: Object) -> set[str]:
    path = folder / "app.yaml"
    path.write_text("---\n".join(map(yaml.safe_dump, objects)))
    return {finding.rule.id for finding in lint(files.read([path])).findings}


def test_a_rollout_gets_the_findings_of_a_deployment(tmp_path: Path) -> None:
    """With its own template, or with that of a workloadRef, whose replica count is not used."""
    pod = {
        "containers": [
            {"name": "web", "image": "web:latest", "ports": [{"name": "http", "containerPort": 80}]}
        ]
    }
    deployment = workload(pod=pod, selector={"matchLabels": {"app": "web"}}).obj | {
        "apiVersion": "apps/v1"
    }
    rollout = deployment | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
    others = service() | {"apiVersion": "v1"}, budget(minAvailable=3) | {"apiVersion": "policy/v1"}
    expected = linted(tmp_path, deployment, *others)
    assert {"AVL-PDB-002", "AVL-PRB-001", "AVL-WRK-005"} <= expected
    assert linted(tmp_path, rollout, *others) == expected
    rollout["spec"] = {
        "replicas": 3,
        "workloadRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
    }
    del deployment["spec"]["replicas"]
    assert linted(tmp_path, deployment, rollout, *others) == expected


@pytest.mark.parametrize(
    "spec",
    [
        [],
        {"replicas": "x"},
        {"template": {"spec": {"containers": [1]}}},
        {"workloadRef": 1},
        {"strategy": [1]},
    ],
    ids=str,
)
def test_an_invalid_rollout_does_not_stop_the_linter(spec: Any, tmp_path: Path) -> None:
    """Custom resources are not validated before the rules read them."""
    valid = workload(pod={"containers": [MAIN]}).obj | {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Rollout",
    }
    assert "AVL-WRK-001" not in linted(tmp_path, valid | {"spec": spec and valid["spec"] | spec})


KEYS, VALUES = st.sampled_from("abc"), st.sampled_from("xy")
LABELS = st.dictionaries(KEYS, VALUES)
OPERATORS = st.sampled_from(["In", "NotIn", "Exists", "DoesNotExist"])
EXPRESSIONS = st.lists(
    st.fixed_dictionaries({"key": KEYS, "operator": OPERATORS, "values": st.lists(VALUES)}),
    max_size=2,
)
SELECTORS = st.none() | st.fixed_dictionaries(
    {"matchLabels": LABELS, "matchExpressions": EXPRESSIONS}
)


@given(st.lists(SELECTORS, max_size=4), st.lists(LABELS, max_size=4))
def test_the_indexes_agree_with_a_comparison_of_all_pairs(
    selectors: list[Any], label_sets: list[Object]
) -> None:
    """In both directions."""
    by_labels, by_selector = (
        LabelIndex((x, x) for x in label_sets),
        SelectorIndex((s, s) for s in selectors),
    )
    for selector in selectors:
        assert list(by_labels.select(selector)) == [
            labels for labels in label_sets if selects(selector, labels)
        ]
    for labels in label_sets:
        assert by_selector.matching(labels) == [
            selector for selector in selectors if selects(selector, labels)
        ]
