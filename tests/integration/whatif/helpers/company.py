"""The cluster of an online shop: 12 nodes in three zones, well configured except for `_faults`.

usage: python -m tests.integration.whatif.helpers.company NAME

NAME is a kept local cluster with ``nodes=1,node-grace=600,toleration=300``. No operator or webhook runs: this module
creates what they would. The source therefore rejects new pods in the namespace ``shop`` once it is installed.
"""

from __future__ import annotations

import itertools
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import yaml

from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.kube.etcd import Etcd
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from tests.integration.whatif.helpers import source_objects as build
from tests.integration.whatif.helpers.source_objects import HOST, TIMEOUT, ZONE, create, manifest

OPTIONS: Object = {"nodes": 1, "node_grace": 600, "toleration": 300}
ZONES = ("eu-1a", "eu-1b", "eu-1c")
TEAMS = ("shop", "payments", "search", "media")
NODE_GROUP = "eks.amazonaws.com/nodegroup"


def install(state: ClusterState) -> None:
    """Fills a local cluster that has `OPTIONS`, and waits until all pods are ready."""
    client = connect(Path(state.kubeconfig), Path(state.place) / "config")
    *platform, webhook = yaml.safe_load_all(Path(__file__).with_suffix(".yaml").read_text())
    # A cluster that starts without nodes has no KWOK.
    client.resource("v1", "Node").delete("node-0")
    build.create_nodes(client, _nodes(client.get("/version")["gitVersion"]))
    create(
        client,
        [*_definitions(), *_namespaces(), *platform, *_add_ons(), *_applications(), *_faults()],
    )
    _create_database(client)
    _create_rollout(client)
    eventually(
        lambda: _assert_ready(client),
        accept=lambda _: True,
        what="all pods are ready",
        timeout=TIMEOUT,
    )
    store = Store(Etcd(LocalProvider().etcd(state), Impact.DISRUPT))
    for pod in client.resource("v1", "Pod").list("shop"):
        sidecar, statuses = build.container("mesh-proxy", "50m"), pod["status"]["containerStatuses"]
        pod["spec"]["containers"].append(sidecar)
        statuses.append(statuses[0] | {"name": sidecar["name"], "image": sidecar["image"]})
        store.put("pods", [pod])
    create(client, [webhook])


def _faults() -> Iterator[Object]:
    # All volumes are in one zone.
    two_per_node = [build.spread("checkout", HOST, maxSkew=2)]
    yield from _application(
        "shop/checkout", 3, volumes=["eu-1a"] * 3, spread="", topologySpreadConstraints=two_per_node
    )
    # The budget allows no eviction.
    yield from _application("payments/api", 3, budget={"minAvailable": 3})
    # Its pool has no spare node and no autoscaler.
    yield from _application("search/query", 3, pool="data", cpu="5")
    # Its pool has no spare node either, but Karpenter may add one.
    yield from _application("media/transcoder", 6, cpu="4100m", spread="", budget={})
    # The ConfigMap was deleted after the pods started.
    yield from _application(
        "shop/recommendations", 3, env={"configMapRef": {"name": "model-v1"}}, budget={}
    )
    # Both replicas are on one node.
    together = build.affinity("podAffinity", "sessions", HOST)
    yield from _application("shop/sessions", 2, spread="", budget={}, affinity=together)
    # It was started by hand.
    yield manifest("v1", "Pod", "media/sftp", spec={"containers": [build.container("sftp")]})


def _add_ons() -> Iterator[Object]:
    for path in ("kube-system/kube-proxy", "kube-system/ebs-csi-node", "monitoring/node-exporter"):
        pod = {
            "containers": [build.container(path.split("/")[1], "50m")],
            "tolerations": [{"operator": "Exists"}],
        }
        yield build.workload("DaemonSet", path, pod | {"priorityClassName": "system-node-critical"})
    for name in ("coredns", "karpenter", "ebs-csi-controller"):
        deployment, service, budget = _application(
            f"kube-system/{name}", 2, pool="system", priorityClassName="system-cluster-critical"
        )
        if name == "coredns":
            deployment["spec"]["template"]["metadata"]["labels"]["k8s-app"] = "kube-dns"
            service["metadata"] |= {"name": "kube-dns", "labels": {"k8s-app": "kube-dns"}}
        yield from (deployment, service, budget)
    platform: Object = {"pool": "system", "priorityClassName": "platform"}
    yield from _application("ingress-nginx/controller", 3, **platform)
    yield from _application("mesh/injector", 2, **platform)
    yield from _application("operators/cloudnative-pg", 1, budget={}, **platform)
    yield from _application("operators/argo-rollouts", 2, **platform)
    yield from _application("monitoring/prometheus", 2, volumes=ZONES[1:], **platform)


def _applications() -> Iterator[Object]:
    yield from _application("shop/storefront", 6, env={"configMapRef": {"name": "storefront"}})
    yield from _application("shop/cart", 3)
    yield from _application("payments/ledger", 3, env={"secretRef": {"name": "card-processor"}})
    yield from _application(
        "payments/kafka", 3, pool="data", volumes=ZONES, priorityClassName="business-critical"
    )
    yield from _application("search/indexer", 2)
    for name, duration in (("migrate", "0s"), ("reindex", "24h")):
        pod = {"containers": [build.container(name)], "restartPolicy": "Never"}
        template = {
            "metadata": {"annotations": {"k8sha.dev/complete-after": duration}},
            "spec": pod,
        }
        yield manifest("batch/v1", "Job", f"search/{name}", spec={"template": template})


def _application(
    path: str,
    replicas: int,
    *,
    volumes: Sequence[str] = (),
    budget: Object | None = None,
    **options: Any,
) -> Iterator[Object]:
    """A Deployment, or a StatefulSet with ``volumes`` in these zones, with a Service and a budget."""
    namespace, name = path.split("/")
    for ordinal, zone in enumerate(volumes):
        yield from build.volume(f"{namespace}/data-{name}-{ordinal}", ZONE, zone)
    spec: Object = (
        {"serviceName": name, "volumeClaimTemplates": [build.claim_template()]} if volumes else {}
    )
    pod = _pod(path, **options)
    yield build.workload(
        "StatefulSet" if volumes else "Deployment", path, pod, replicas=replicas, **spec
    )
    yield build.service(path, clusterIP="None" if volumes or namespace == "mesh" else "")
    if budget != {}:
        yield build.budget(path, **(budget or {"maxUnavailable": 1}))


def _pod(
    path: str,
    *,
    pool: str = "",
    cpu: str = "100m",
    spread: str = ZONE,
    env: Object | None = None,
    **spec: Any,
) -> Object:
    container = build.container(path.split("/")[1], cpu) | {"envFrom": [env] if env else []}
    container |= {
        "ports": [{"containerPort": 8080}],
        "readinessProbe": {"httpGet": {"path": "/ready", "port": 8080}},
    }
    if pool:
        spec |= {"nodeSelector": {NODE_GROUP: pool}, "tolerations": [build.taint(pool)]}
    if spread:
        constraint = build.spread(
            path, spread, nodeTaintsPolicy="Honor", matchLabelKeys=["pod-template-hash"]
        )
        spec["topologySpreadConstraints"] = [constraint]
    return {"containers": [container], **spec}


def _nodes(version: str) -> Iterator[Object]:
    for index, (pool, zone) in enumerate(
        itertools.product(("system", "general", "general", "data"), ZONES)
    ):
        dedicated = "" if pool == "general" else pool
        karpenter = {"karpenter.sh/nodepool": pool, "karpenter.sh/initialized": "true"}
        labels = {
            ZONE: zone,
            "topology.kubernetes.io/region": "eu-1",
            **({NODE_GROUP: pool} if dedicated else karpenter),
        }
        yield build.node(
            index, f"node-{index + 1}", labels, 4 if pool == "system" else 8, dedicated, version
        )


def _namespaces() -> Iterator[Object]:
    for name in ("ingress-nginx", "mesh", "monitoring", "operators"):
        yield manifest("v1", "Namespace", name)
    for team in TEAMS:
        labels = {"team": team, "pod-security.kubernetes.io/enforce": "restricted"}
        yield manifest(
            "v1",
            "Namespace",
            team,
            labels | ({"sidecar-injection": "enabled"} if team == "shop" else {}),
        )
        hard = {
            "pods": "60",
            "requests.cpu": "40",
            "requests.memory": "64Gi",
            "limits.memory": "64Gi",
        }
        yield manifest("v1", "ResourceQuota", f"{team}/compute", spec={"hard": hard})
        defaults = {
            "type": "Container",
            "defaultRequest": {"cpu": "100m"},
            "default": {"memory": "128Mi"},
        }
        yield manifest("v1", "LimitRange", f"{team}/defaults", spec={"limits": [defaults]})
        binding: Object = {
            "roleRef": {"kind": "ClusterRole", "name": "edit"},
            "subjects": [{"kind": "Group", "name": team}],
        }
        yield manifest(
            "rbac.authorization.k8s.io/v1", "RoleBinding", f"{team}/developers", **binding
        )
        ingress = {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress-nginx"}}
        }
        policy = {"podSelector": {}, "ingress": [{"from": [{"podSelector": {}}, ingress]}]}
        yield manifest("networking.k8s.io/v1", "NetworkPolicy", f"{team}/own-team", spec=policy)


def _definitions() -> Iterator[Object]:
    for group, name, kind, count in (
        ("karpenter.sh", "v1", "NodePool", ""),
        ("postgresql.cnpg.io", "v1", "Cluster", "instances"),
        ("argoproj.io", "v1alpha1", "Rollout", "replicas"),
    ):
        schema = {
            "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        }
        scale = {
            "scale": {
                "specReplicasPath": f".spec.{count}",
                "statusReplicasPath": f".status.{count}",
            }
        }
        version = {"name": name, "served": True, "storage": True, "schema": schema}
        spec = {
            "group": group,
            "names": {"kind": kind, "plural": f"{kind.lower()}s"},
            "scope": "Namespaced" if count else "Cluster",
            "versions": [version | {"subresources": scale if count else {}}],
        }
        yield manifest(
            "apiextensions.k8s.io/v1",
            "CustomResourceDefinition",
            f"{kind.lower()}s.{group}",
            spec=spec,
        )


def _create_database(client: Client) -> None:
    """As CloudNativePG does, with one budget for the primary and one for the replicas."""
    spec, status = {"instances": 3}, {"instances": 3, "readyInstances": 3, "currentPrimary": "db-1"}
    (owner,) = create(
        client,
        [manifest("postgresql.cnpg.io/v1", "Cluster", "payments/db", spec=spec, status=status)],
    )
    primary, replica = (
        {"cnpg.io/cluster": "db", "cnpg.io/instanceRole": role} for role in ("primary", "replica")
    )
    objects = [
        build.budget("payments/db-primary", primary, minAvailable=1),
        build.budget("payments/db", replica, minAvailable=1),
        build.service("payments/db-rw", selector=primary),
    ]
    for number, zone in enumerate(ZONES, 1):
        create(client, build.volume(f"payments/db-{number}", ZONE, zone))
        pod = _pod(
            "payments/postgres",
            pool="data",
            cpu="1",
            spread="",
            priorityClassName="business-critical",
        )
        pod["volumes"] = [
            {"name": "pgdata", "persistentVolumeClaim": {"claimName": f"db-{number}"}}
        ]
        objects.append(
            manifest(
                "v1", "Pod", f"payments/db-{number}", primary if number == 1 else replica, spec=pod
            )
        )
    create(client, (build.owned_by(owner, obj) for obj in objects))


def _create_rollout(client: Client) -> None:
    deployment, service, budget = _application("shop/catalog", 3)
    rollout = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Rollout",
        "status": {"replicas": 3, "readyReplicas": 3},
    }
    (owner,) = create(client, [deployment | rollout])
    replica_set = manifest(
        "apps/v1", "ReplicaSet", "shop/catalog-6d5f8c7b9", spec=deployment["spec"]
    )
    # A number needs no scale subresource, which the controller manager discovers only every 30 seconds.
    budget["spec"] |= {"maxUnavailable": None, "minAvailable": 2}
    create(client, [build.owned_by(owner, replica_set), service, budget])


def _assert_ready(client: Client) -> None:
    for kind in ("Deployment", "StatefulSet", "ReplicaSet", "DaemonSet"):
        for obj in client.resource("apps/v1", kind).list():
            ready = obj["status"].get("readyReplicas") or obj["status"].get("numberReady")
            assert ready == obj["spec"].get("replicas", 12), obj["metadata"]["name"]
    for pod in client.resource("v1", "Pod").list():
        assert is_ready(pod) or is_terminated(pod), pod["metadata"]["name"]
    for budget in client.resource("policy/v1", "PodDisruptionBudget").list():
        assert budget["status"]["currentHealthy"] == budget["status"]["expectedPods"] > 0, budget[
            "metadata"
        ]["name"]


if __name__ == "__main__":
    install(ClusterState.load(Settings.from_environment().state / "fleets" / sys.argv[1]))
