"""A noisy neighbour: a pod on each target node that uses all the CPU that it gets."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.faults.engine import Observation, Plan, Target
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.probes.cpu_usage import Meter, meter

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

LEAST_USAGE = 0.1
"""The minimum CPU usage, in cores, for the load to count."""


class FloodEngine(NodesEngine):
    """Runs the action ``flood``. Each pod requests ``cpu``, and may use up to ``limit``, if there is one."""

    def __init__(self, cluster: ConnectedCluster, cpu: str = "250m", limit: str = "") -> None:
        super().__init__(cluster)
        self._resources = {"requests": {"cpu": cpu}, "limits": {"cpu": limit} if limit else {}}
        self._created = ExitStack()
        self._pods: list[Object] = []
        self._at_start: list[Meter] = []
        self.cores = 0.0
        """The average usage of the pod that has used least, when it was last observed."""

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:  # noqa: ARG002
        return {}  # it removes no pod

    def inject(self, plan: Plan) -> None:
        cluster = self._cluster
        image = tenant_pods.ensure_image(cluster)
        namespace = cluster.create_namespace("k8sha-neighbour")
        self._created.callback(self._delete, namespace)

        manifests = [self._pod(target.name, namespace, image) for target in plan.targets]
        self._pods = self._created.enter_context(tenant_pods.running(cluster, manifests))
        self._at_start = self._meters()

    def observe(self, plan: Plan) -> Observation:  # noqa: ARG002 - part of the Protocol
        self.cores = min(map(Meter.since, self._meters(), self._at_start, strict=True))
        if self.cores < LEAST_USAGE:
            problem = f"the neighbour used only {self.cores:.2f} CPUs, too little load; raise cpu=…"
            return Observation(holds=False, seen=problem)
        return Observation(holds=True, seen=f"each neighbour uses at least {self.cores:.2f} CPUs")

    def recover(self, plan: Plan) -> None:  # noqa: ARG002 - part of the Protocol
        self._created.close()

    def _delete(self, namespace: str) -> None:
        with suppress(K8shaError):  # the run removes its objects at its end
            self._cluster.delete_namespace(namespace, wait=False)

    def _meters(self) -> list[Meter]:
        return parallel_map(lambda pod: meter(self._cluster, pod), self._pods, workers=None)

    def _pod(self, node_name: str, namespace: str, image: str) -> Object:
        node = self._cluster.resource("v1", "Node").get(node_name)
        threads = max(1, round(parse(node["status"]["allocatable"]["cpu"])))
        host = node["metadata"]["labels"][HOSTNAME]
        pod = probe_pods.pod_of(nonce("flood"), {}, host, image, (probe_pods.CONTROL,))
        pod["metadata"]["namespace"] = namespace
        pod["spec"]["tolerations"] = [{"operator": "Exists"}]
        pod["spec"]["containers"][0] |= {
            "args": ["stress", f"--cpus={threads}"],
            "resources": self._resources,
        }
        return pod
