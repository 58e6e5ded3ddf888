"""A large cluster for rehearsals, which runs only etcd and the API server.

It has ten pods for each node, placed at random, so hardly any two nodes are equivalent. Of its workloads, a third have
a budget, a quarter a spread constraint, and a tenth zonal volumes.
"""

from __future__ import annotations

import ipaddress
import itertools
import random
import uuid
from collections import defaultdict
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local.commands import APISERVER, CONTROLLER_MANAGER, SCHEDULER
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.wait import eventually
from tests.integration.whatif.helpers import source_objects as build
from tests.integration.whatif.helpers.source_objects import ZONE, manifest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object

ZONES = ("eu-1a", "eu-1b", "eu-1c")
PODS_PER_NODE, WORKLOADS_PER_NAMESPACE = 10, 10
STARTED = "2026-01-01T00:00:00Z"
POD_NAME = "statefulset.kubernetes.io/pod-name"
POD_ADDRESSES = ipaddress.ip_network("10.128.0.0/9").hosts()


def stored(obj: Object, **status: object) -> Object:
    """The object with the fields that the API server and its controller would set."""
    metadata = {"uid": str(uuid.uuid4()), "creationTimestamp": STARTED, "generation": 1} | obj[
        "metadata"
    ]
    return (
        obj
        | {"metadata": metadata}
        | ({"status": obj.get("status", {}) | status} if status else {})
    )


def conditions(*names: str) -> list[Object]:
    return [{"type": name, "status": "True", "lastTransitionTime": STARTED} for name in names]


def pod_spec(name: str, rng: random.Random) -> Object:
    probe = {"httpGet": {"path": f"/{name}/health", "port": 8080}}
    app = build.container(
        name, rng.choice(("100m", "250m", "500m", "750m")), rng.choice(("256Mi", "1Gi", "2Gi"))
    ) | {
        "env": [
            {"name": f"SETTING_{rng.randrange(1000)}_{number}", "value": name}
            for number in range(8)
        ],
        "envFrom": [{"configMapRef": {"name": name}}],
        "ports": [{"containerPort": 8080}],
        "readinessProbe": probe,
        "livenessProbe": probe,
    }
    return {"containers": [app, build.container("mesh-proxy", "50m")][: rng.randint(1, 2)]}


def running_pod(owner: Object, ordinal: int, node: str, volumes: list[Object]) -> Object:
    template, token = owner["spec"]["template"], f"kube-api-access-{uuid.uuid4().hex[:5]}"
    mounts = {
        "volumeMounts": [
            {"name": token, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}
        ]
    }
    toleration = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}
    spec = template["spec"] | {
        "containers": [container | mounts for container in template["spec"]["containers"]],
        "nodeName": node,
        "priority": 0,
        "serviceAccountName": "default",
        "tolerations": [
            toleration | {"key": f"node.kubernetes.io/{key}"}
            for key in ("not-ready", "unreachable")
        ],
        "volumes": [
            *volumes,
            {"name": token, "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
        ],
    }
    state = {
        "ready": True,
        "state": {"running": {"startedAt": STARTED}},
        "containerID": f"containerd://{uuid.uuid4()}",
    }
    path = f"{owner['metadata']['namespace']}/{owner['metadata']['name']}-{ordinal}"
    labels, address = template["metadata"]["labels"], str(next(POD_ADDRESSES))
    if owner["kind"] == "StatefulSet":  # without these, the controller of a twin replaces the pod
        name = path.partition("/")[2]
        labels = labels | {
            "controller-revision-hash": owner["status"]["updateRevision"],
            POD_NAME: name,
        }
        spec["hostname"] = name
    return stored(
        build.owned_by(owner, manifest("v1", "Pod", path, labels, spec=spec)),
        phase="Running",
        podIP=address,
        startTime=STARTED,
        conditions=conditions(
            "PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"
        ),
        containerStatuses=[
            {"name": c["name"], "image": c["image"], **state} for c in spec["containers"]
        ],
    )


def application(
    number: int, namespace: str, nodes: list[Object], rng: random.Random
) -> Iterator[Object]:
    """A workload with one pod on each of the nodes."""
    name, replicas, is_stateful = f"app-{number}", len(nodes), number % 10 == 5
    path, pod = f"{namespace}/{name}", pod_spec(name, rng)
    if number % 4 == 0:
        pod["topologySpreadConstraints"] = [
            build.spread(path, ZONE, nodeTaintsPolicy=rng.choice(("Honor", "Ignore")))
        ]
    counts = dict.fromkeys(("replicas", "readyReplicas", "availableReplicas"), replicas) | {
        "observedGeneration": 1
    }
    kind, spec = (
        ("StatefulSet", {"volumeClaimTemplates": [build.claim_template()]})
        if is_stateful
        else ("Deployment", {})
    )
    if is_stateful:
        counts |= dict.fromkeys(("currentRevision", "updateRevision"), f"{name}-6d5f8c7b9")
    owner = stored(build.workload(kind, path, pod, replicas=replicas, **spec), **counts)
    yield from (
        owner,
        build.service(path, clusterIP="None"),
        manifest("v1", "ConfigMap", path, data={"MODE": "live"}),
    )
    if not is_stateful:
        replica_set = manifest(
            "apps/v1", "ReplicaSet", f"{path}-6d5f8c7b9", build.app(path), spec=owner["spec"]
        )
        yield (owner := stored(build.owned_by(owner, replica_set), **counts))
    if number % 3 == 0:
        health = {
            "currentHealthy": replicas,
            "desiredHealthy": replicas - 1,
            "expectedPods": replicas,
        }
        yield stored(
            build.budget(path, maxUnavailable=1),
            observedGeneration=1,
            disruptionsAllowed=1,
            **health,
        )
    for ordinal, node in enumerate(nodes):
        volumes = []
        if is_stateful:
            volume, claim = build.volume(
                f"{namespace}/data-{name}-{ordinal}", ZONE, node["metadata"]["labels"][ZONE]
            )
            claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
            yield from (stored(volume, phase="Bound"), stored(claim, phase="Bound"))
            volumes = [
                {"name": "data", "persistentVolumeClaim": {"claimName": claim["metadata"]["name"]}}
            ]
        yield running_pod(owner, ordinal, node["metadata"]["name"], volumes)


def objects(size: int) -> Iterator[Object]:
    rng = random.Random(size)  # noqa: S311 - the same cluster in every run
    nodes = [
        build.node(index, f"node-{index}", {ZONE: ZONES[index % 3]}, 8) for index in range(size)
    ]
    yield from (stored(node, conditions=conditions("Ready")) for node in nodes)
    yield manifest("storage.k8s.io/v1", "StorageClass", "disk", provisioner="ebs.csi.aws.com")
    by_zone = [nodes[zone::3] * PODS_PER_NODE for zone in range(3)]
    for slots in by_zone:
        rng.shuffle(slots)
    free = filter(None, itertools.chain(*itertools.zip_longest(*by_zone)))
    for number in itertools.count():
        if not (
            chosen := list(itertools.islice(free, rng.choice((1, 2, 2, 3, 3, 3, 5, 6, 9, 15))))
        ):
            return
        namespace = f"team-{number // WORKLOADS_PER_NAMESPACE}"
        if number % WORKLOADS_PER_NAMESPACE == 0:
            yield manifest(
                "v1", "Namespace", namespace, {"pod-security.kubernetes.io/enforce": "restricted"}
            )
            yield manifest("v1", "ServiceAccount", f"{namespace}/default")
        yield from application(number, namespace, chosen, rng)


def fill(cluster: Cluster, size: int) -> None:
    by_resource, faults = defaultdict(list), cluster.provider.faults(cluster.state)
    for obj in objects(size):
        by_resource[cluster.resource(obj["apiVersion"], obj["kind"]).kind.qualified].append(
            stored(obj)
        )
    store = Store(cluster.etcd)
    for component in (CONTROLLER_MANAGER, SCHEDULER, APISERVER):
        faults.kill(component)
    for resource, items in by_resource.items():
        store.put(resource, items)
    faults.start(APISERVER)
    eventually(lambda: cluster.client.get("/readyz"), what="the source is ready", timeout=400)
    eventually(cluster.resource("v1", "Pod").list, what="the source lists its pods", timeout=400)
