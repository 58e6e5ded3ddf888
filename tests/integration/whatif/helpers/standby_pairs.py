"""Primaries and standbys. Each pair has a namespace in both clusters, and a random one has its own standby nodes."""

from __future__ import annotations

import copy
import random
from dataclasses import dataclass, field

from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.patches import merge
from tests.integration.helpers import metrics
from tests.integration.whatif.helpers import source_objects as build
from tests.integration.whatif.helpers.source_objects import HOST, ZONE, manifest

CLUSTER_OBJECTS = [
    manifest("scheduling.k8s.io/v1", "PriorityClass", "high", value=1000),
    manifest(
        "scheduling.k8s.io/v1", "PriorityClass", "patient", value=1000, preemptionPolicy="Never"
    ),
    manifest(
        "storage.k8s.io/v1", "StorageClass", "disk", provisioner="kubernetes.io/no-provisioner"
    ),
    manifest("storage.k8s.io/v1", "StorageClass", "dynamic", provisioner="ebs.csi.aws.com"),
]
PRIMARY_ZONE = "east-a"
PRIMARY_HOSTS = {
    "external-dns.alpha.kubernetes.io/hostname": "registry.east.example.com,api.east.example.com"
}
PRIMARY_OBJECTS = [
    metrics.definition("pods", "PodMetrics", "Namespaced"),
    merge(build.service("default/gateway"), {"metadata": {"annotations": PRIMARY_HOSTS}}),
]


@dataclass
class Pair:
    namespace: str
    primary: list[Object]
    standby: list[Object]
    nodes: list[Object] = field(default_factory=list)
    sizes: dict[tuple[str, str], int] = field(default_factory=dict)
    """The replicas in the primary, by kind and name."""


def ingress(path, host):
    backend = {"service": {"name": path.split("/")[1], "port": {"number": 8080}}}
    paths = [{"path": "/", "pathType": "Prefix", "backend": backend}]
    rules = [{"host": host, "http": {"paths": paths}}]
    return manifest("networking.k8s.io/v1", "Ingress", path, spec={"rules": rules})


def shop(namespace, mutant=None) -> Pair:
    """A web server and a database, which are at 0 replicas in the standby. A mutant changes the standby.

    With the base ``zonal``, the volume of the primary is in a zone that only the primary has.
    """
    is_zonal = mutant and mutant.base == "zonal"
    topology = (ZONE, PRIMARY_ZONE) if is_zonal else ("pool", "shared")
    mode = {"name": "MODE", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "mode"}}}
    web = build.container("web") | {"env": [mode]}
    database = build.container("db") | {"envFrom": [{"secretRef": {"name": "login"}}]}
    pool = {"nodeSelector": {"pool": "shared"}}
    primary = [
        manifest("v1", "Namespace", namespace),
        manifest("v1", "Secret", f"{namespace}/login", stringData={"user": "shop"}),
        manifest("v1", "ConfigMap", f"{namespace}/settings", data={"mode": "fast"}),
        *build.volume(f"{namespace}/data-db-0", *topology),
        build.workload("Deployment", f"{namespace}/web", pool | {"containers": [web]}, replicas=2),
        build.workload(
            "StatefulSet",
            f"{namespace}/db",
            pool | {"containers": [database]},
            replicas=1,
            volumeClaimTemplates=[build.claim_template()],
        ),
        build.service(f"{namespace}/web"),
        ingress(f"{namespace}/web", f"{namespace}.example.com"),
    ]

    standby = {obj["kind"]: copy.deepcopy(obj) for obj in primary}
    for kind in ("Deployment", "StatefulSet"):
        standby[kind]["spec"]["replicas"] = 0

    overlay = []
    if mutant:
        for change in mutant.patch:
            original = standby.pop(change.kind)
            if not change.delete:
                standby[change.kind] = merge(original, change.patch)
        overlay = [merge(obj, {"metadata": {"namespace": namespace}}) for obj in mutant.overlay]

    usage = [{"name": "db", "usage": {"cpu": "50m", "memory": "100Mi"}}]
    measured = manifest(metrics.API_VERSION, "PodMetrics", f"{namespace}/db-0", containers=usage)
    return Pair(namespace, [*primary, measured], [*standby.values(), *overlay])


class RandomPair:
    """Draws sizes and constraints. Whether they are too tight is left to chance, so no outcome is built in."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)  # noqa: S311 - a reproducible set-up
        self.name = f"pair-{seed}"
        self.namespace = manifest("v1", "Namespace", self.name)
        self.pair = Pair(self.name, [copy.deepcopy(self.namespace)], [self.namespace])
        for index in range(self.random.choice([2, 3, 3])):
            labels = {"pool": self.name, ZONE: "ab"[index % 2]}
            cpu = self.random.choice([2, 2, 4])
            number = 10 + 3 * (seed % 60) + index
            self.pair.nodes.append(build.node(number, f"{self.name}-{index}", labels, cpu))

        self.web = self._workload("Deployment", "web")
        self.database = self._workload("StatefulSet", "db")
        self.pod = self.web["spec"]["template"]["spec"]
        self.service = build.service(f"{self.name}/web")
        route = ingress(f"{self.name}/web", f"{self.name}.example.com")
        self.pair.primary += [copy.deepcopy(self.service), route]

        features = [
            self._quota,
            self._limit_range,
            self._pod_security,
            self._account,
            self._anti_affinity,
            self._spread,
            self._taints,
            self._host_port,
            self._other_tenant,
            self._bound_volumes,
            self._free_volumes,
            self._autoscaler,
            self._named_port,
            self._large_pods,
            self._warm,
        ]
        first = features.pop(seed % len(features))
        for feature in (first, self.random.choice(features)):
            feature()
        self.pair.standby += [self.web, self.database, self.service, route]

    def _workload(self, kind, name):
        path = f"{self.name}/{name}"
        size = self.random.randint(2, 3)
        self.pair.sizes[kind, name] = size
        in_primary = {"containers": [build.container(name)]}
        self.pair.primary.append(build.workload(kind, path, in_primary, replicas=size))

        container = build.container(name, self.random.choice(["200m", "400m", "700m"]))
        pod = {"containers": [container], "nodeSelector": {"pool": self.name}}
        return build.workload(kind, path, pod, replicas=0)

    def _add(self, version, kind, name, **fields):
        self.pair.standby.append(manifest(version, kind, f"{self.name}/{name}", **fields))

    def _quota(self):
        limits = [{"pods": "4"}, {"pods": "5"}, {"requests.cpu": "2"}, {"limits.memory": "700Mi"}]
        self._add("v1", "ResourceQuota", "team", spec={"hard": self.random.choice(limits)})

    def _limit_range(self):
        limit = {"type": "Container", "max": {"cpu": self.random.choice(["500m", "1"])}}
        self._add("v1", "LimitRange", "team", spec={"limits": [limit]})

    def _pod_security(self):
        level = self.random.choice(["baseline", "restricted"])
        self.namespace["metadata"]["labels"] = {"pod-security.kubernetes.io/enforce": level}
        del self.pod["containers"][0]["securityContext"]

    def _account(self):
        self._add("v1", "ServiceAccount", "web")
        self.pod["serviceAccountName"] = self.random.choice(["web", "web", "other"])
        self.pod["priorityClassName"] = self.random.choice(["high", "high", "other"])

    def _anti_affinity(self):
        rule, target = self.random.choice([("podAntiAffinity", "web"), ("podAffinity", "db")])
        key = self.random.choice([HOST, ZONE])
        self.pod["affinity"] = build.affinity(rule, f"{self.name}/{target}", key)

    def _spread(self):
        constraint = build.spread(f"{self.name}/web", ZONE, minDomains=self.random.randint(2, 3))
        self.pod["topologySpreadConstraints"] = [constraint]

    def _taints(self):
        for node in self.pair.nodes[self.random.randint(0, 2) :]:
            node["spec"]["taints"] = [build.taint("web")]
        self.pod["tolerations"] = [build.taint("web")]

    def _host_port(self):
        ports = self.pod["containers"][0].setdefault("ports", [])
        ports.append({"containerPort": 9000, "hostPort": 9000})

    def _other_tenant(self):
        """Fills the nodes with a workload that only the standby has."""
        cores = sum(int(node["status"]["allocatable"]["cpu"]) for node in self.pair.nodes)
        pod = {
            "containers": [build.container("batch", "1900m")],
            "nodeSelector": {"pool": self.name},
            "terminationGracePeriodSeconds": 0,
        }
        self.pair.standby.append(
            build.workload("Deployment", f"{self.name}/batch", pod, replicas=cores // 2)
        )

        priority = self.random.choice(["high", "high", "patient"])
        for workload in (self.web, self.database):
            workload["spec"]["template"]["spec"]["priorityClassName"] = priority

    def _bound_volumes(self):
        self.database["spec"]["volumeClaimTemplates"] = [build.claim_template()]
        for index in range(self.random.choice([2, 3, 3])):
            zone = self.random.choice("aaabbbc")
            self.pair.standby += build.volume(f"{self.name}/data-db-{index}", ZONE, zone)

    def _free_volumes(self):
        template = build.claim_template()
        template["spec"]["storageClassName"] = self.name
        self.database["spec"]["volumeClaimTemplates"] = [template]
        self.pair.standby.append(
            manifest(
                "storage.k8s.io/v1",
                "StorageClass",
                self.name,
                provisioner="kubernetes.io/no-provisioner",
                volumeBindingMode="WaitForFirstConsumer",
            )
        )

        for index in range(3):
            volume, _ = build.volume(f"{self.name}/free-{index}", HOST, f"{self.name}-{index}")
            capacity = {"storage": self.random.choice(["500Mi", "1Gi", "1Gi", "2Gi"])}
            spec = {"claimRef": None, "storageClassName": self.name, "capacity": capacity}
            self.pair.standby.append(merge(volume, {"spec": spec}))

    def _autoscaler(self):
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        spec = {"scaleTargetRef": target, "maxReplicas": self.random.randint(1, 4)}
        self._add("autoscaling/v2", "HorizontalPodAutoscaler", "web", spec=spec)

    def _named_port(self):
        ports = self.pod["containers"][0].setdefault("ports", [])
        ports.append({"containerPort": 8080, "name": "http"})
        self.service["spec"]["ports"][0]["targetPort"] = self.random.choice(["http", "web"])

    def _large_pods(self):
        requests = self.pod["containers"][0]["resources"]["requests"]
        requests["cpu"] = self.random.choice(["1200m", "1800m", "3"])

    def _warm(self):
        self.web["spec"]["replicas"] = 1
        self.database["spec"]["replicas"] = 1
