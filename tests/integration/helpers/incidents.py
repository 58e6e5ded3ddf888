"""Rebuilds the set-ups of ``fixtures/incidents`` in one local cluster, each with its own namespace and nodes."""

from __future__ import annotations

import copy
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_network
from itertools import count

import yaml
from pydantic import BaseModel

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local import nodes as local_nodes
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results import load
from pytest_k8sha.results.problems import Problem, TodoItem, object_problems, todo_list
from pytest_k8sha.systems.prometheus.client import Client
from tests.beside import served
from tests.conftest import kept
from tests.integration.helpers import metrics
from tests.integration.helpers.commands import ROOT, Home
from tests.integration.helpers.monitoring_rig import Programs

FIXTURES = ROOT / "fixtures" / "incidents"
KUBERNETES = "1.34.3"
CLUSTER = (
    f"lab=local,kubernetes={KUBERNETES},nodes=1,audit=silent,"
    "node-grace=600,toleration=300,leader-elect=false,"  # a busy machine must lose no node and no leader
    "admission-off=ValidatingAdmissionWebhook"  # no simulated pod can answer a webhook
)
TIMEOUT = 300.0
LABEL = "incident"
POOL_LABEL = "eks.amazonaws.com/nodegroup"


class Pool(BaseModel, extra="forbid"):
    """Nodes that are alike."""

    count: int
    cpu: str = "8"
    memory: str = "16Gi"
    pods: int = 110
    disk: str = "100Gi"
    disk_used: str = ""
    system_memory: str = "0"
    """What a node uses besides its pods."""
    pod_range: str = ""
    labels: dict[str, str] = {}
    cordoned: bool = False
    new: bool = False
    """Whether the nodes join after the pods have started."""


class Incident(BaseModel, extra="forbid"):
    """The first document of a file has what a manifest cannot state. The other documents are the objects."""

    name: str
    objects: list[Object]
    nodes: list[Pool]
    usage: dict[str, dict[str, str]] = {}
    """By container name. The default is half of the request."""
    volumes: dict[str, dict[str, str]] = {}
    startup_seconds: int = 1
    copies: dict[str, int] = {}
    """How many there are of a pod without a controller."""
    static_pods: list[str] = []

    @classmethod
    def load(cls, name: str) -> Incident:
        state, *objects = yaml.safe_load_all((FIXTURES / f"{name}.yaml").read_text())
        return cls(name=name, objects=objects, **state)

    @property
    def selector(self) -> str:
        return f"{LABEL}={self.name}"

    def named_nodes(self) -> Iterator[tuple[str, Pool, int]]:
        """Yields the name of each node, its pool, and its position in that pool."""
        for number, pool in enumerate(self.nodes):
            for position in range(pool.count):
                yield f"{self.name}-pool{number}-{position}", pool, position

    def series(self) -> Iterator[str]:
        """Yields what the kubelets and node-exporter would expose to Prometheus."""
        # Without the name of a node, the series of a claim would count as those of another cluster.
        first_node, _, _ = next(self.named_nodes())
        for claim, amounts in self.volumes.items():
            labels = f'node="{first_node}",namespace="{self.name}",persistentvolumeclaim="{claim}"'
            for name, amount in amounts.items():
                yield f"kubelet_volume_stats_{name}_bytes{{{labels}}} {parse(amount)}"

        for node, pool, _ in self.named_nodes():
            if pool.disk_used:
                labels = f'node="{node}",mountpoint="/",fstype="ext4"'
                size = parse(pool.disk)
                yield f"node_filesystem_size_bytes{{{labels}}} {size}"
                yield f"node_filesystem_avail_bytes{{{labels}}} {size - parse(pool.disk_used)}"


class _QuietFiles(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass


def check(home: Home, names: Sequence[str], *options: str) -> dict[str, list[TodoItem]]:
    """Builds the set-ups, runs `k8sha check` once, and returns the ten entries of each."""
    incidents = [Incident.load(name) for name in names]

    with prometheus(home, incidents) as url, kept(home.state, CLUSTER):
        cluster = home.kept("lab", Impact.DISRUPT)
        Builder(cluster).build(incidents)

        if any(pool.disk_used for incident in incidents for pool in incident.nodes):
            # The peak of a disk is read in steps of five minutes.
            query = "max_over_time(node_filesystem_size_bytes[1h:5m])"
            eventually(lambda: Client(url).evaluate(query), timeout=2 * TIMEOUT, interval=5)

        source = f"--cluster=prod=context:lab,prometheus={url}"
        kubeconfig = cluster.state.kubeconfig
        done = home.run("check", source, "--no-rehearse-patches", *options, KUBECONFIG=kubeconfig)

    assert done.code == 1, done.stdout + done.stderr
    # The set-ups share one cluster, so a combined problem could have objects of several.
    found = object_problems(load([home.work / "k8sha-out" / "record.jsonl"]))
    return {name: ten_entries(name, names, found) for name in names}


@contextmanager
def prometheus(home: Home, incidents: Iterable[Incident]) -> Iterator[str]:
    """Runs a Prometheus that has scraped the series of the set-ups. Yields its URL."""
    lines = [f"{line}\n" for incident in incidents for line in incident.series()]

    with ExitStack() as stack:
        programs = Programs(home.base / "prometheus", home.state, stack)
        (programs.folder / "metrics.txt").write_text("".join(lines))
        handler = partial(_QuietFiles, directory=programs.folder)
        exporter = stack.enter_context(served(ThreadingHTTPServer(("127.0.0.1", 0), handler)))

        targets = [{"targets": [f"127.0.0.1:{exporter.server_port}"]}]
        job = {"job_name": "kubelet", "metrics_path": "/metrics.txt", "static_configs": targets}
        programs.add_prometheus({"global": {}, "scrape_configs": [job]})
        programs.start()
        programs.await_series("up == 1")
        yield programs.url


def ten_entries(name: str, names: Iterable[str], found: Iterable[Problem]) -> list[TodoItem]:
    """Returns the to-do list of one set-up: all problems but those about the objects of the other set-ups."""
    any_set_up = re.compile("|".join(names))
    selected = []
    for problem in found:
        owners = any_set_up.findall(problem.object)
        if not problem.suggestion and (not owners or name in owners):
            selected.append(problem)
    return todo_list(selected)[:10]


class Builder:
    """Creates the set-ups, and plays the parts of the kubelets and of metrics-server."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._nodes = cluster.resource("v1", "Node")
        self._pods = cluster.resource("v1", "Pod")
        self._indexes = count()

    def build(self, incidents: Sequence[Incident]) -> None:
        # A cluster that starts without any node has no simulated kubelets.
        self._nodes.delete("node-0")
        metrics.install(self._cluster)
        self._add_nodes(incidents, new=False)
        # Creation times have whole seconds, and are all that tells new nodes from old ones.
        later = clock.wall() + timedelta(seconds=2)

        expected_pods = sum(map(self._create_objects, incidents))
        eventually(lambda: self._is_settled(expected_pods), timeout=TIMEOUT, interval=1)

        eventually(lambda: clock.wall() > later, timeout=TIMEOUT)
        self._add_nodes(incidents, new=True)

        for incident in incidents:
            for name, pool, _ in incident.named_nodes():
                if pool.cordoned:
                    self._nodes.patch(name, {"spec": {"unschedulable": True}})
            for pod in self._pods.list(labels=incident.selector):
                self._backdate(pod, incident.startup_seconds)
            self._report_usage(incident)

    def _report_usage(self, incident: Incident) -> None:
        """Writes the metrics of the pods, and their sum for each node."""
        totals = {}
        for name, pool, _ in incident.named_nodes():
            totals[name] = {"cpu": parse("0"), "memory": parse(pool.system_memory)}

        for pod in self._pods.list(labels=incident.selector):
            containers = {}
            for container in pod["spec"]["containers"]:
                usage = _ordinary_usage(container) | incident.usage.get(container["name"], {})
                containers[container["name"]] = (usage["cpu"], usage["memory"])
                for resource, amount in usage.items():
                    totals[pod["spec"]["nodeName"]][resource] += parse(amount)
            metrics.set_pod(self._cluster, pod, containers)

        for name, total in totals.items():
            cpu = f"{int(total['cpu'] * 1000)}m"
            metrics.set_nodes(self._cluster, name, cpu=cpu, memory=str(total["memory"]))

    def _add_nodes(self, incidents: Sequence[Incident], *, new: bool) -> None:
        for incident in incidents:
            for name, pool, position in incident.named_nodes():
                if pool.new == new:
                    self._nodes.create(self._node(incident, name, pool, position))

        eventually(
            lambda: all(map(local_nodes.accepts_pods, self._nodes.list())),
            timeout=TIMEOUT,
            interval=1,
        )

    def _node(self, incident: Incident, name: str, pool: Pool, position: int) -> Object:
        options = LocalOptions(cpu=pool.cpu, memory=pool.memory, pods=pool.pods)
        node = local_nodes.manifest(next(self._indexes), options, KUBERNETES)
        node["metadata"]["name"] = name

        labels = node["metadata"]["labels"]
        labels[LABEL] = incident.name
        labels["kubernetes.io/hostname"] = name
        labels["topology.kubernetes.io/zone"] = f"local-{'abc'[position % 3]}"
        if "karpenter.sh/nodepool" not in pool.labels:
            labels[POOL_LABEL] = incident.name
        labels.update(pool.labels)

        for field in ("capacity", "allocatable"):
            node["status"][field]["ephemeral-storage"] = pool.disk

        if pool.pod_range:
            ranges = list(ip_network(pool.pod_range).subnets(new_prefix=24))
            node["spec"].update(podCIDR=str(ranges[position]), podCIDRs=[str(ranges[position])])
        return node

    def _create_objects(self, incident: Incident) -> int:
        """Creates the objects, confined to the nodes of the set-up. Returns how many pods they will have."""
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": incident.name}}
        self._cluster.apply([namespace])
        self._cluster.await_namespace(incident.name)

        objects = []
        pods = 0
        for obj in copy.deepcopy(incident.objects):
            if obj["kind"] == "Pod":
                _confine(obj, incident)
                copies = list(self._copies(obj, incident))
                objects += copies
                pods += len(copies)
                continue

            if obj["kind"] in {"Deployment", "StatefulSet", "DaemonSet"}:
                _confine(obj["spec"]["template"], incident)
                pods += obj["spec"].get("replicas", incident.nodes[0].count)
            objects.append(obj)

        self._cluster.apply(objects, incident.name)
        return pods

    def _copies(self, pod: Object, incident: Incident) -> Iterator[Object]:
        name = name_of(pod)
        if name not in incident.static_pods:
            for number in range(incident.copies.get(name, 1)):
                yield {**pod, "metadata": {**pod["metadata"], "name": f"{name}-{number}"}}
            return

        for node in self._nodes.list(labels=incident.selector):
            owner = {"apiVersion": "v1", "kind": "Node", "controller": True}
            owner.update(name=name_of(node), uid=node["metadata"]["uid"])

            mirror = copy.deepcopy(pod)
            mirror["spec"]["nodeName"] = name_of(node)
            mirror["metadata"].update(
                name=f"{name}-{name_of(node)}",
                annotations={"kubernetes.io/config.mirror": name},
                ownerReferences=[owner],
            )
            yield mirror

    def _is_settled(self, expected_pods: int) -> bool:
        for kind in ("Deployment", "StatefulSet"):
            for workload in self._cluster.resource("apps/v1", kind).list():
                if workload["status"].get("readyReplicas") != workload["spec"]["replicas"]:
                    return False
        return sum(map(is_ready, self._pods.list())) == expected_pods

    def _backdate(self, pod: Object, startup_seconds: int) -> None:
        """Lets the pod have started a day ago, so that no result depends on the age of the cluster."""
        start = clock.wall() - timedelta(days=1)
        started = f"{start:%Y-%m-%dT%H:%M:%SZ}"
        ready = f"{start + timedelta(seconds=startup_seconds):%Y-%m-%dT%H:%M:%SZ}"

        status = pod["status"]
        status["startTime"] = started
        for container in status["containerStatuses"]:
            container["state"]["running"]["startedAt"] = started
        for condition in status["conditions"]:
            is_readiness = condition["type"] in {"Ready", "ContainersReady"}
            condition["lastTransitionTime"] = ready if is_readiness else started

        namespace = pod["metadata"]["namespace"]
        self._pods.patch(name_of(pod), {"status": status}, namespace, subresource="status")


def _confine(pod: Object, incident: Incident) -> None:
    pod["metadata"].setdefault("labels", {})[LABEL] = incident.name
    pod["spec"].setdefault("nodeSelector", {})[LABEL] = incident.name


def _ordinary_usage(container: Object) -> dict[str, str]:
    requests = {"cpu": "100m", "memory": "100Mi", **container["resources"].get("requests", {})}
    millicores = parse(requests["cpu"]) * 1000
    return {"cpu": f"{millicores // 2}m", "memory": str(parse(requests["memory"]) // 2)}
