"""Workloads of Argo Rollouts, operators and KEDA on a real control plane with their real CRDs.

Their controllers do not run, so the tests create the objects that the controllers would create.
"""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads
from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.workloads import inventory, operators
from pytest_k8sha.results.model import Result
from tests.integration.setups.helpers.lab import Lab

Results = dict[str, Result]

CHECKS = [
    *(
        "AVL-RUN-001",
        "AVL-WRK-001",
        "AVL-WRK-002",
        "AVL-WRK-005",
        "AVL-WRK-006",
        "AVL-PLC-001",
        "AVL-PLC-002",
    ),
    *("AVL-PDB-001", "AVL-PDB-002", "AVL-PDB-003", "AVL-SEL-001", "AVL-SEL-003", "AVL-HPA-001"),
]


def pod_spec(**fields: Any) -> Object:
    return {"containers": [{"name": "main", "image": "example/app:1"}], **fields}


def replicated(app: str, replicas: int, **pod: Any) -> Object:
    template = {"metadata": {"labels": {"app": app}}, "spec": pod_spec(**pod)}
    return {"replicas": replicas, "selector": {"matchLabels": {"app": app}}, "template": template}


class Namespace:
    """Creates the objects of one case."""

    def __init__(self, lab: Lab, name: str) -> None:
        self.cluster, self.name = lab.cluster, name
        self.cluster.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}])

    def create(
        self, kind: str, name: str, spec: Object, owner: Object | None = None, **metadata: Any
    ) -> Object:
        api_version, _, kind = kind.rpartition("/")
        if owner:
            reference = {key: owner[key] for key in ("apiVersion", "kind")} | {
                "controller": "strimzi" not in api_version
            }
            metadata["ownerReferences"] = [
                reference | {key: owner["metadata"][key] for key in ("name", "uid")}
            ]
        body = {
            "apiVersion": api_version,
            "kind": kind,
            "metadata": {"name": name, **metadata},
            "spec": spec,
        }
        return self.cluster.resource(api_version, kind).create(body, self.name)

    def pod(self, name: str, owner: Object, node: int, labels: dict[str, str], **spec: Any) -> None:
        self.create("v1/Pod", name, pod_spec(nodeName=f"node-{node}", **spec), owner, labels=labels)

    def budget(
        self, name: str, labels: dict[str, str], owner: Object | None = None, **bound: Any
    ) -> None:
        self.create(
            "policy/v1/PodDisruptionBudget",
            name,
            {"selector": {"matchLabels": labels}, **bound},
            owner,
        )

    def service(self, name: str, labels: dict[str, str], owner: Object | None = None) -> None:
        self.create("v1/Service", name, {"selector": labels, "ports": [{"port": 80}]}, owner)

    def autoscaler(self, name: str, owner: Object | None = None) -> None:
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
        metric = {
            "metric": {"name": "queue"},
            "target": {"type": "AverageValue", "averageValue": "5"},
        }
        spec = {"scaleTargetRef": target, "minReplicas": 3, "maxReplicas": 9}
        spec["metrics"] = [{"type": "External", "external": metric}]
        self.create("autoscaling/v2/HorizontalPodAutoscaler", name, spec, owner)

    def ready_pods(self, count: int) -> list[Object]:
        pods = self.cluster.resource("v1", "Pod")
        return eventually(
            lambda: list(filter(is_ready, pods.list(self.name))),
            what=f"the pods of {self.name} are ready",
            timeout=60,
            accept=lambda ready: len(ready) == count,
        )


def kafka(space: Namespace, pools: dict[str, list[int]]) -> None:
    """Node pools with a broker on each of the given nodes, and a budget for all brokers."""
    listener = {"name": "plain", "port": 9092, "type": "internal", "tls": False}
    cluster = space.create("kafka.strimzi.io/v1/Kafka", "bus", {"kafka": {"listeners": [listener]}})
    for name, nodes in pools.items():
        spec = {"replicas": len(nodes), "roles": ["broker"], "storage": {"type": "ephemeral"}}
        pool = space.create("kafka.strimzi.io/v1/KafkaNodePool", name, spec)
        labels = {"strimzi.io/cluster": "bus", "strimzi.io/pool-name": name}
        spec = {"selector": {"matchLabels": labels}, "pods": [{} for _ in nodes]}
        pod_set = space.create("core.strimzi.io/v1/StrimziPodSet", f"bus-{name}", spec, pool)
        for number, node in enumerate(nodes):
            space.pod(f"bus-{name}-{number}", pod_set, node, labels)
    space.budget("bus", {"strimzi.io/cluster": "bus"}, cluster, minAvailable=2)


def postgres(space: Namespace, instances: int) -> None:
    cluster = space.create("postgresql.cnpg.io/v1/Cluster", "db", {"instances": instances})
    primary, replica = (
        {"cnpg.io/cluster": "db", "cnpg.io/instanceRole": role} for role in ("primary", "replica")
    )
    for number in range(instances):
        space.pod(f"db-{number}", cluster, number, replica if number else primary)
    space.budget("db-primary", primary, cluster, minAvailable=1)
    space.service("db-rw", primary, cluster)
    space.service("db-ro", replica, cluster)


def rollouts(space: Namespace) -> None:
    """A Rollout with a workloadRef, and one whose only pod is in a crash loop."""
    space.create("apps/v1/Deployment", "shop", replicated("shop", 0))
    reference = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "shop"}
    shop = space.create(
        "argoproj.io/v1alpha1/Rollout", "shop", {"replicas": 3, "workloadRef": reference}
    )
    space.create("apps/v1/ReplicaSet", "shop-1", replicated("shop", 3), shop)
    # KWOK does not change the status of a pod without a node.
    cart = space.create("argoproj.io/v1alpha1/Rollout", "cart", replicated("cart", 1))
    revision = replicated("cart", 1, schedulerName="none")
    space.create("apps/v1/ReplicaSet", "cart-1", revision, cart)
    pods = space.cluster.resource("v1", "Pod")
    [pod] = eventually(
        lambda: pods.list(space.name, labels="app=cart"), what="the pod exists", timeout=60
    )
    container = {
        "name": "main",
        "image": "example/app:1",
        "imageID": "",
        "ready": False,
        "restartCount": 7,
    }
    container |= {
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1}},
    }
    pods.patch(
        pod["metadata"]["name"],
        {"status": {"containerStatuses": [container]}},
        space.name,
        subresource="status",
    )


def patroni(space: Namespace) -> None:
    space.create(
        "apps/v1/StatefulSet", "pg", replicated("pg", 4) | {"podManagementPolicy": "Parallel"}
    )
    space.budget("leader", {"app": "pg", "spilo-role": "master"}, minAvailable=1)
    space.budget("upgrade", {"app": "pg", "critical-operation": "true"}, maxUnavailable=0)
    space.ready_pods(4)
    space.cluster.resource("v1", "Pod").patch(
        "pg-2", {"metadata": {"labels": {"spilo-role": "master"}}}, space.name
    )


def unknown_kind(lab: Lab, space: Namespace) -> None:
    """A CRD that the product does not know, with its replica count in spec.size."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    scale = {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": schema,
        "subresources": {"scale": scale},
    }
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Cache", "plural": "caches"},
    }
    definition = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    definition |= {
        "metadata": {"name": "caches.example.com"},
        "spec": spec | {"versions": [version]},
    }
    lab.cluster.await_kinds(lab.cluster.apply([definition]))
    cache = space.create("example.com/v1/Cache", "memo", {"size": 2})
    for number in range(2):
        space.pod(f"memo-{number}", cache, number, {"app": "memo"})
    space.budget("memo", {"app": "memo"}, minAvailable=1)


@pytest.fixture(scope="module")
def results(lab: Lab) -> Results:
    """One run over all cases, each in its own namespace."""
    lab.install_crds("strimzi")
    lab.install_crds("cloudnative-pg", "Cluster")
    lab.install_crds("argo-rollouts", "Rollout")
    lab.install_crds("keda", "ScaledObject")
    kafka(Namespace(lab, "one-node"), {"brokers": [0, 0, 0]})
    kafka(Namespace(lab, "pools"), {"a": [0], "b": [1], "c": [2]})
    postgres(Namespace(lab, "pg-one"), 1)
    postgres(Namespace(lab, "pg-three"), 3)
    rollouts(Namespace(lab, "argo"))
    unknown_kind(lab, Namespace(lab, "custom"))
    patroni(Namespace(lab, "leader"))
    patroni(space := Namespace(lab, "two-budgets"))
    space.budget("all", {"app": "pg"}, maxUnavailable=1)

    space = Namespace(lab, "zero")
    for name in ("idle", "forgotten"):
        space.create("apps/v1/Deployment", name, replicated(name, 0))
    scaled = {"scaleTargetRef": {"name": "idle"}, "idleReplicaCount": 0, "minReplicaCount": 3}
    scaled["triggers"] = [{"type": "rabbitmq", "metadata": {}}]
    space.autoscaler("idle", space.create("keda.sh/v1alpha1/ScaledObject", "idle", scaled))
    space.autoscaler("forgotten")

    space = Namespace(lab, "surge")
    for name, key in (("zones", ZONE), ("nodes", HOSTNAME)):
        term = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": name}}}
        affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
        space.create("apps/v1/Deployment", name, replicated(name, 3, affinity=affinity))
    space.ready_pods(6)
    return lab.run(*CHECKS, options=",ceiling=rehearse")


def finding(results: Results, check: str, subject: str) -> Finding:
    [only] = [f for f in results[check].findings if f.subject == subject]
    return only


def failures(results: Results, namespace: str) -> set[tuple[str, str]]:
    failed = [
        (check, f) for check, result in results.items() for f in result.with_verdict(Verdict.FAILED)
    ]
    return {(check, f.code) for check, f in failed if f" {namespace}/" in f.subject}


def test_three_brokers_on_one_node_fail(results: Results) -> None:
    """The remedy names the node pool's own field."""
    failed = finding(results, "AVL-PLC-001", "KafkaNodePool one-node/brokers over nodes")
    assert failed.verdict is Verdict.FAILED
    assert "spec.template.spec" not in failed.remedy


def test_one_node_pool_for_each_zone_is_one_workload(results: Results) -> None:
    """Three pools of one broker are three replicas."""
    assert failures(results, "pools") == set()
    assert (
        finding(results, "AVL-PLC-001", "Kafka pools/bus (main) over zones").verdict
        is Verdict.PASSED
    )


def test_a_single_database_instance_blocks_a_drain(results: Results) -> None:
    """The operator has no replica to switch over to. Its Service for replicas is empty by design."""
    failed = failures(results, "pg-one")
    assert {("AVL-PDB-002", "blocks-eviction"), ("AVL-PDB-003", "blocks-eviction")} <= failed
    assert finding(results, "AVL-SEL-001", "Service pg-one/db-ro").verdict is Verdict.NOT_EVALUATED
    assert "spec.instances: 2" in finding(results, "AVL-WRK-001", "Cluster pg-one/db").remedy


def test_the_budget_of_a_primary_with_replicas_is_no_failure(results: Results) -> None:
    """CloudNativePG switches over at a drain."""
    assert failures(results, "pg-three") == set()


def test_a_rollout_in_a_crash_loop_fails(results: Results) -> None:
    """The other Rollout has the replicas and the template of its workloadRef, which is no workload itself."""
    assert finding(results, "AVL-RUN-001", "Rollout argo/cart").verdict is Verdict.FAILED
    for check in ("AVL-RUN-001", "AVL-WRK-002", "AVL-SEL-003"):
        assert finding(results, check, "Rollout argo/shop").verdict is Verdict.PASSED
    assert (
        finding(results, "AVL-WRK-005", "Rollout argo/shop container main").verdict
        is Verdict.PASSED
    )


def test_an_unknown_kind_has_the_replicas_of_its_scale_subresource(results: Results) -> None:
    """The remedy names the field that the CRD declares."""
    assert failures(results, "custom") == {("AVL-WRK-002", "too-few-replicas")}
    assert "spec.size: 3" in finding(results, "AVL-WRK-002", "Cache custom/memo").remedy


def test_budgets_are_matched_with_labels_that_are_set_at_run_time(results: Results) -> None:
    """The read-only checks agree with the eviction API. The budget for upgrades selects no pod by design."""
    assert failures(results, "leader") >= {
        ("AVL-PDB-002", "blocks-eviction"),
        ("AVL-PDB-003", "blocks-eviction"),
    }
    assert finding(results, "AVL-PDB-001", "StatefulSet leader/pg").verdict is Verdict.PASSED
    assert (
        finding(results, "AVL-SEL-001", "PodDisruptionBudget leader/upgrade").verdict
        is Verdict.NOT_EVALUATED
    )
    overlap = {("AVL-PDB-001", "overlapping-budgets"), ("AVL-PDB-003", "overlapping-budgets")}
    assert failures(results, "two-budgets") >= overlap


def test_zero_replicas_fail_only_without_keda(results: Results) -> None:
    """A HorizontalPodAutoscaler does not act on a target at 0."""
    assert failures(results, "zero") == {("AVL-HPA-001", "autoscaler:target-scaled-to-zero")}
    assert (
        finding(results, "AVL-HPA-001", "HorizontalPodAutoscaler zero/idle").verdict
        is Verdict.PASSED
    )
    assert finding(results, "AVL-PLC-002", "Deployment zero/idle").verdict is Verdict.NOT_EVALUATED


def test_an_update_without_room_fails_and_its_remedy_works(lab: Lab, results: Results) -> None:
    """The real scheduler leaves the additional pod Pending, and the update finishes with maxUnavailable: 1."""
    assert finding(results, "AVL-WRK-006", "Deployment surge/nodes").verdict is Verdict.PASSED
    assert finding(results, "AVL-WRK-006", "Deployment surge/zones").remedy.endswith(
        "maxUnavailable: 1"
    )
    deployments, pods = (
        lab.cluster.resource("apps/v1", "Deployment"),
        lab.cluster.resource("v1", "Pod"),
    )
    deployments.patch(
        "zones", {"spec": {"template": {"metadata": {"labels": {"version": "2"}}}}}, "surge"
    )
    eventually(
        lambda: "Unschedulable" in str(pods.list("surge", labels="version=2")),
        what="no room",
        timeout=30,
    )
    deployments.patch(
        "zones", {"spec": {"strategy": {"rollingUpdate": {"maxUnavailable": 1}}}}, "surge"
    )
    eventually(
        lambda: sum(map(is_ready, pods.list("surge", labels="version=2"))) == 3,
        what="the update",
        timeout=60,
    )


@pytest.mark.usefixtures("results")
def test_pods_are_counted_if_their_owners_may_not_be_read(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An installed role lacks the kinds of most operators."""

    def forbidden(*_: object) -> list[Object]:
        raise ApiError(403, method="GET", path="/apis")

    monkeypatch.setattr(Snapshot, "of_kind", forbidden)
    monkeypatch.setattr(Snapshot, "compressed_of_kind", forbidden)
    read = inventory.read(lab.cluster, ["one-node", "pools", "argo"])
    counts = {str(workload): workload.replicas for workload in read.scalable}
    assert counts == {
        "StrimziPodSet one-node/bus-brokers": 3,
        "Kafka pools/bus (main)": 3,
        "Rollout argo/shop": 3,
        "Rollout argo/cart": 1,
    }
    assert "counted" in next(
        r.seen for r in references.replicas(read, 2) if "one-node" in r.subject
    )
    assert {r.is_failed for r in spread.placement(read) if "one-node" in r.subject} == {True}


@pytest.mark.usefixtures("results")
def test_trials_leave_out_the_pods_of_operators(lab: Lab) -> None:
    """They keep a Rollout, and name what they skip."""
    broken, judge = BrokenWorkloads(), Judge()
    assert [str(w) for w in broken.healthy(lab.cluster, ["argo", "pg-three"]).scalable] == [
        "Rollout argo/shop"
    ]
    broken.judge_excluded(lab.cluster, judge)
    assert {f.subject for f in judge.findings} == {"Cluster pg-three/db", "Rollout argo/cart"}


FIELDS = {
    kind: paths
    for operator in operators.WORKLOAD_OPERATORS
    for kind, paths in operator.fields.items()
}


@pytest.mark.usefixtures("results")
@pytest.mark.parametrize("kind", FIELDS, ids="/".join)
def test_remedies_name_fields_that_the_crds_have(lab: Lab, kind: tuple[str, str]) -> None:
    """Each path is in the schema of the operator's resource."""
    definitions = lab.cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").list()
    [spec] = [
        d["spec"] for d in definitions if (d["spec"]["group"], d["spec"]["names"]["kind"]) == kind
    ]
    for path in FIELDS[kind].values():
        schema = spec["versions"][0]["schema"]["openAPIV3Schema"]
        for key in path.split("."):
            assert key in schema["properties"], path
            schema = schema["properties"][key]
