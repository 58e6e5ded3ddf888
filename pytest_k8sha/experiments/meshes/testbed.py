"""The namespace, servers and callers of one mesh trial."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.reason_code import skip_code
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.meshes.callers import CONTAINER, Caller, Reply, summary
from pytest_k8sha.experiments.meshes.mesh import (
    APP,
    CALLERS,
    VERSION,
    MeshService,
    ServiceMesh,
    installed,
)
from pytest_k8sha.experiments.probes import traffic_thresholds

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge


REQUIRES = ("any:service_meshes", "nodes:real")
OUTSIDER = "outsider"
"""The caller that is not in the mesh."""
ROUNDS = 3
"""Consecutive observations that show that a configuration is in effect."""
BATCH = 20
INTERVAL = 0.5
LIFETIME = HOUR
"""Seconds after which the kubelet ends the pods of a killed run."""


def time_limit(config: Any) -> float:
    """Returns the seconds in which a mesh must apply a change, from pytest's configuration."""
    overrides = config.getoption("k8sha_objective") or config.getini("k8sha_objectives")
    return traffic_thresholds.read(overrides)["mesh"].within


def run_trial(
    cluster: ConnectedCluster, judge: Judge, limit: float, trial: Callable[[Testbed, Judge], None]
) -> None:
    """Runs a trial on each mesh of the cluster. An error with one mesh does not affect the others."""
    for mesh in installed(cluster):
        try:
            trial(Testbed(mesh, MeshService(cluster, nonce("k8sha-mesh")), limit), judge)
        except NotEvaluated as reason:
            judge.skipped(mesh.name, str(reason), code=skip_code(reason))
        except K8shaError as error:
            judge.inconclusive(ObjectRef.for_name(mesh.name), str(error))


def settle[T](observe: Callable[[], T], accept: Callable[[T], bool], limit: float) -> T:
    """Observes until `ROUNDS` consecutive results are accepted, or one is not accepted after ``limit`` seconds. Returns
    the last result."""
    deadline = clock.Deadline(limit)
    accepted = 0
    while True:
        is_late = deadline.passed
        result = observe()
        accepted = accepted + 1 if accept(result) else 0
        if accepted == ROUNDS or (is_late and not accepted):
            return result
        clock.pause(INTERVAL)


def served_by(replies: Sequence[Reply], servers: Collection[str]) -> bool:
    """Returns whether these servers served all requests, and each of them at least one."""
    return {reply.server for reply in replies} == {*servers}


class Testbed:
    """Runs the servers and callers of one mesh experiment, and applies the mesh's configuration to them.

    Creates nothing before `running`. ``limit`` is the time in seconds in which the mesh must apply a change.
    """

    __test__ = False  # not a class of tests

    def __init__(self, mesh: ServiceMesh, service: MeshService, limit: float) -> None:
        self.mesh = mesh
        self.service = service
        self.limit = limit
        self._cluster = service.cluster
        self._applied: dict[tuple[str, str, str, str], Object] = {}

    @contextmanager
    def running(
        self, versions: Sequence[str], callers: Sequence[str] = CALLERS[:1]
    ) -> Iterator[None]:
        """Runs a server of each version and these callers, with a configuration that allows every request."""
        cluster = self._cluster
        namespace = self.service.namespace
        self._enrollment = self.mesh.enrollment(cluster)
        self._image = probe_pods.ensure_image(cluster)
        cluster.resource("v1", "Namespace").create(
            {"metadata": {"name": namespace, **self._enrollment.namespace}}
        )
        try:
            cluster.await_namespace(namespace)
            for account in (self.service.name, *callers):
                cluster.resource("v1", "ServiceAccount").create(
                    {"metadata": {"name": account}}, namespace
                )

            self.configure(self.mesh.allow_all(self.service))
            self.start(versions, callers)
            yield
        finally:
            # The objects are in the journal, and the end of the run removes them.
            with suppress(K8shaError):
                # The objects in other namespaces. The rest is deleted with the namespace.
                self._delete([key for key in self._applied if key[2] != namespace])
            with suppress(K8shaError):
                cluster.delete_namespace(namespace, wait=False)

    def configure(self, objects: Sequence[Object]) -> None:
        """Replaces the configuration of the mesh. Refuses to change an object that the trial did not create."""
        current = {_key(obj): obj for obj in (self.service.manifest(), *objects)}
        for key, obj in current.items():
            api_version, kind, namespace, name = key
            resource = self._cluster.resource(api_version, kind)
            if (
                namespace != self.service.namespace
                and key not in self._applied
                and resource.find(name, namespace)
            ):
                raise Inconclusive(f"the trial needs to create {kind} {name}, which already exists")

            if self._applied.get(key) != obj:
                resource.apply(obj, namespace)
                self._applied[key] = obj

        self._delete([key for key in self._applied if key not in current])

    def start(self, versions: Sequence[str], callers: Sequence[str] = ()) -> None:
        """Creates pods and waits until they are ready. Raises `Inconclusive` if one is on the wrong side of the
        mesh."""
        serve = ["serve-hostname", "--http", f"--port={self.service.port}"]
        manifests = [
            self._pod(self.server(v), {**self.service.selector, VERSION: v}, serve)
            for v in versions
        ]
        manifests += [self._pod(name, {APP: name}, ["pause"]) for name in callers]
        pods = helper_pods.wait_for(
            self._cluster,
            [helper_pods.create(self._cluster.client, manifest) for manifest in manifests],
            what="the pods of the mesh trial are ready",
            timeout=probe_pods.START_DEADLINE,
            start_error=lambda pod, reason: Inconclusive(
                f"pod {name_of(pod)} of the trial cannot start: {reason}"
            ),
        )
        for pod in pods:
            if self.mesh.is_member(pod) == (name_of(pod) == OUTSIDER):
                action = "added" if name_of(pod) == OUTSIDER else "did not add"
                raise Inconclusive(
                    f"{self.mesh.name} {action} the trial's pod {name_of(pod)} to the mesh; check how it injects pods"
                )

    def server(self, version: str) -> str:
        """Returns the name of a server's pod, with which it answers each request."""
        return f"{self.service.name}-{version}"

    def caller(self, name: str = CALLERS[0], host: str = "") -> Caller:
        origin = f"http://{host or self.service.host}:{self.service.port}"
        return Caller(self._cluster.client, self.service.namespace, name, origin)

    def reaches(self, judge: Judge, caller: Caller, *versions: str) -> bool:
        """The positive control that these versions, and no others, serve the requests of a caller."""
        servers = [self.server(version) for version in versions]
        replies = settle(
            lambda: caller.send(BATCH), lambda batch: served_by(batch, servers), self.limit
        )
        return judge.control(
            served_by(replies, servers),
            f"{self.mesh.name}: pod {caller.name} in {self._cluster.name} reaches {' and '.join(servers)} "
            f"({summary(replies)})",
            remedy="check the policies that apply to the whole mesh or cluster",
        )

    def _delete(self, keys: Sequence[tuple[str, str, str, str]]) -> None:
        for key in reversed(keys):
            api_version, kind, namespace, name = key
            self._cluster.resource(api_version, kind).delete(name, namespace, missing_ok=True)
            del self._applied[key]

    def _pod(self, name: str, labels: Mapping[str, str], args: list[str]) -> Object:
        size = {
            "requests": {"cpu": "30m", "memory": "32Mi"},
            "limits": {"cpu": "1", "memory": "128Mi"},
        }
        container = {
            "name": CONTAINER,
            "image": self._image,
            "imagePullPolicy": "IfNotPresent",
            "args": args,
            "ports": [{"name": "http", "containerPort": self.service.port}]
            if VERSION in labels
            else [],
            "resources": size,
            "securityContext": probe_pods.SECURITY,
        }
        spec = {  # some proxies log in with the token of the service account, so it stays mounted
            "containers": [container],
            "serviceAccountName": labels[APP],
            "enableServiceLinks": False,
            "terminationGracePeriodSeconds": 0,
            "activeDeadlineSeconds": LIFETIME,
        }
        enrollment = self._enrollment.outsider if name == OUTSIDER else self._enrollment.member
        metadata = {"name": name, "namespace": self.service.namespace, "labels": dict(labels)}
        return {
            "metadata": merge(metadata, {key: dict(values) for key, values in enrollment.items()}),
            "spec": spec,
        }


def _key(obj: Object) -> tuple[str, str, str, str]:
    return obj["apiVersion"], obj["kind"], obj["metadata"].get("namespace", ""), name_of(obj)
