"""Follows the containers of a release, and names the cause for one that is not ready."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs import container_logs
from pytest_k8sha.clusters.verbs.ports import is_running
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import is_observed
from pytest_k8sha.core.kubernetes.events import latest
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import annotations_of, is_being_deleted, name_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_diagnosis import NEVER
from pytest_k8sha.core.kubernetes.pod_resources import container_limit, written_quantities
from pytest_k8sha.core.kubernetes.pod_status import is_serving, terminations
from pytest_k8sha.core.safety.secret_masks import Masks
from pytest_k8sha.core.text import one_line
from pytest_k8sha.systems.helm.releases import pod_failures
from pytest_k8sha.systems.helm.releases.containers import access, missing_objects, ports
from pytest_k8sha.systems.helm.releases.containers.container import Container, containers_of
from pytest_k8sha.systems.helm.releases.objects import WORKLOADS, ReleaseObjects, pods_of
from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object

STEADY = 5.0
"""Seconds for which a container without a readiness probe must run. Kubernetes calls it ready at once."""
_INTERVAL = 3.0
"""Seconds between two reads of a container's ports, or of a Job's log."""
_RECOVERED = 60.0
"""Seconds of running after which an earlier crash no longer explains why a container is not ready."""
_RESTARTS = 3
"""The restarts after which a crash counts. The kubelet spreads them over half a minute or more."""
_REVISION = "deployment.kubernetes.io/revision"
_QUOTED = 300

_READ_THE_LOG = (
    "Correct the error that the log shows, in the container's command, its settings or its image."
)
_KEEP_RUNNING = "Keep the program in the foreground. If it is meant to end, run it in a Job or an init container."
_CORRECT_THE_PROBE = (
    "Correct the probe, or the error that the log shows. If the program only starts slowly, add a startupProbe that "
    "allows for that, and raise the timeout."
)


class Inspector:
    """Remembers what a restart or the deletion of a pod would erase: open ports, and the log of a Job."""

    def __init__(self, cluster: Cluster, objects: ReleaseObjects) -> None:
        self._cluster = cluster
        self._objects = objects
        self._first_seen: dict[object, float] = {}
        self._last_read: dict[object, float] = {}
        self._open_ports: dict[tuple[str, str], set[int]] = {}
        self._job_failures: dict[str, PodFailure] = {}

    def is_steady(self, workload: Object, neighbours: list[Object]) -> bool:
        """Whether each container without a readiness probe has kept running. Call it repeatedly."""
        if workload["kind"] not in WORKLOADS:
            return True

        pods = [pod for pod in pods_of(workload, neighbours) if is_running(pod)]
        containers = containers_of(Key.of(workload), pods)
        unprobed = [each for each in containers if not each.spec.get("readinessProbe")]
        # A list, so that the time starts for all containers at once.
        unsteady = [each for each in unprobed if not self._is_healthy(each)]
        return not unsteady

    def diagnose(
        self, workload: Object, neighbours: list[Object], events: list[Object]
    ) -> PodFailure | None:
        """Like `pod_failures.diagnose`, with the causes that only a real container shows."""
        replaced = self._replaced_pods(workload, neighbours)
        neighbours = [pod for pod in neighbours if pod not in replaced]
        pods = [pod for pod in pods_of(workload, neighbours) if not is_being_deleted(pod)]

        missing = missing_objects.diagnose(self._cluster, self._objects, workload, pods)
        if missing:
            return missing

        general = pod_failures.diagnose(self._cluster, workload, neighbours, events)
        if general and general.code != "container-fails":
            return general

        if general and _may_recover(Key.of(workload), pods, neighbours):
            general = replace(general, timeout=NEVER)

        failure = self._of_pods(Key.of(workload), pods, events)
        if workload["kind"] == "Job":
            failure = self._remembered(workload, failure, has_pods=bool(pods))
        if failure is None or general is None:
            return failure or general

        # The general diagnosis knows when a Job has given up, and when a crash cannot be due to a dependency.
        if failure.code == "timeout":
            return replace(general, log=failure.log, pod=failure.pod, container=failure.container)
        return replace(failure, timeout=min(failure.timeout, general.timeout))

    def with_log(self, failure: PodFailure) -> PodFailure:
        """Adds the end of the log, and the permission that it shows to be missing."""
        client = self._cluster.client
        namespace = failure.key.namespace
        pod = None
        if failure.pod and not failure.log:
            pod = client.resource("v1", "Pod").find(failure.pod, namespace)
        if pod is None:
            return failure

        if failure.code != "memory-limit" and failure.container:
            failure = access.with_missing_permission(client, pod, failure)
        log = container_logs.last_lines(client, namespace, [pod], failure.pod, failure.container)
        return replace(failure, log=tuple(log))

    def _is_healthy(self, container: Container) -> bool:
        if container.has_completed:
            return True
        if not container.status.get("ready"):
            return False
        if container.spec.get("readinessProbe"):
            return True
        return self._has_run_for(container, STEADY)

    def _has_run_for(self, container: Container, seconds: float) -> bool:
        if not container.is_running:
            return False

        first_seen = self._first_seen.setdefault(container.run_id, clock.now())
        return clock.now() - first_seen >= seconds

    def _replaced_pods(self, workload: Object, neighbours: list[Object]) -> list[Object]:
        """Returns the pods of a Deployment's earlier revisions. Their failures are what this rollout may correct."""
        if workload["kind"] != "Deployment":
            return []

        pods = pods_of(workload, neighbours)
        if not is_observed(workload):
            return pods

        revision = annotations_of(workload).get(_REVISION)
        replica_sets = self._cluster.resource("apps/v1", "ReplicaSet").list(
            Key.of(workload).namespace
        )
        current = {
            name_of(obj) for obj in replica_sets if annotations_of(obj).get(_REVISION) == revision
        }
        return [pod for pod in pods if owner_of(pod)["name"] not in current]

    def _remembered(
        self, job: Object, failure: PodFailure | None, *, has_pods: bool
    ) -> PodFailure | None:
        """Keeps a Job's failure with its log. At its deadline or its last restart, a Job deletes its pod."""
        uid = job["metadata"]["uid"]
        if not has_pods:
            return self._job_failures.get(uid)

        if failure and self._is_due((uid, failure.text)):
            logged = self.with_log(failure)
            # The first line is a header. A container that has just restarted has no others yet.
            if len(logged.log) > 1 or uid not in self._job_failures:
                self._job_failures[uid] = logged
        return failure

    def _is_due(self, subject: object) -> bool:
        if clock.now() - self._last_read.get(subject, -NEVER) < _INTERVAL:
            return False

        self._last_read[subject] = clock.now()
        return True

    def _of_pods(self, key: Key, pods: list[Object], events: list[Object]) -> PodFailure | None:
        failures = []
        for container in containers_of(key, pods):
            # The container of a hook is ready while it runs, but it has to end.
            is_done = (
                self._is_healthy(container) if key.kind in WORKLOADS else container.has_completed
            )
            failure = None if is_done else self._of_container(container, events)
            if failure:
                failures.append(failure)

        # A certain cause comes first, and a container that is only slow comes last.
        return min(failures, key=lambda each: (each.timeout, each.code == "timeout"), default=None)

    def _of_container(self, container: Container, events: list[Object]) -> PodFailure | None:
        ends = [] if self._has_run_for(container, _RECOVERED) else terminations(container.status)
        if not ends and not container.is_running:
            return self._of_volumes(container, events)
        if ends and ends[0].get("reason") == "OOMKilled":
            return _out_of_memory(container)

        # The event Killing shows that the kubelet ended the container, for a probe.
        if ends and not _last_event(events, container, "Killing"):
            return self._of_exit(container)

        unhealthy = _last_event(events, container, "Unhealthy")
        open_ports = self._ports_of(container) if unhealthy else set()
        wrong_port = ports.wrong_port(container, open_ports)
        if wrong_port:
            return wrong_port

        if unhealthy:
            text = f"container {container.name} fails a probe: {self._quoted(container, unhealthy)}"
            return container.failure("probe-fails", text, _CORRECT_THE_PROBE, NEVER)
        if ends:
            return self._of_exit(container)

        text = f"container {container.name} was still starting or working at the timeout"
        remedy = "Provide what the log shows it waiting for. If it only needs more time, raise the timeout."
        return container.failure("timeout", text, remedy, NEVER)

    def _of_exit(self, container: Container) -> PodFailure:
        end = terminations(container.status)[0]
        text = f"container {container.name} exits with code {end['exitCode']}"
        if end.get("message"):
            text += f": {self._quoted(container, end['message'])}"

        remedy = _READ_THE_LOG if end["exitCode"] else _KEEP_RUNNING
        if end.get("reason") == "StartError":
            remedy = (
                "Correct the container's command, its mounts or its limits, as the message says."
            )
        return container.failure("container-fails", text, remedy, NEVER)

    def _of_volumes(self, container: Container, events: list[Object]) -> PodFailure | None:
        volume = pod_diagnosis.of_volumes(container.pod, events)
        if volume is None:
            return None

        return PodFailure(
            container.workload,
            "volume-fails",
            f"a volume cannot be mounted: {self._quoted(container, volume.evidence)}",
            "correct the volume, or use a cluster whose nodes have its path or its driver",
            depends_on_cluster=True,
        )

    def _ports_of(self, container: Container) -> set[int]:
        """Returns each port that was open in any run of the container."""
        identity = container.pod["metadata"]["uid"], container.name
        seen = self._open_ports.setdefault(identity, set())
        if container.is_running and ports.probed(container) and self._is_due(identity):
            seen |= ports.listening(self._cluster.client, container)
        return seen

    def _quoted(self, container: Container, message: str) -> str:
        """Masks a program's output, which can have secrets that Helm has never sent."""
        namespace = container.workload.namespace
        masks = Masks()
        try:
            secrets = self._cluster.resource("v1", "Secret").list(
                namespace, fields="type!=helm.sh/release.v1"
            )
        except ApiError:
            return "its message cannot be shown"

        masks.learn(secrets, [], [container.pod])
        return one_line(masks.text(message))[:_QUOTED]


def _may_recover(key: Key, pods: list[Object], neighbours: list[Object]) -> bool:
    """Whether the crashes of a workload may be its way to wait, as for a migration or a database."""
    if key.kind not in WORKLOADS:
        return False
    if all(container.restarts < _RESTARTS for container in containers_of(key, pods)):
        return True

    # A pod without a readiness probe, such as that of a Job, is ready before it has done its work.
    for pod in neighbours:
        has_probe = any(spec.get("readinessProbe") for spec in pod["spec"]["containers"])
        if is_serving(pod) and not has_probe and pod not in pods:
            return True
    return False


def _out_of_memory(container: Container) -> PodFailure:
    limit = container_limit(container.pod["spec"], container.spec, "memory")
    if not limit:
        text = f"container {container.name} is killed, because its node is out of memory"
        failure = container.failure("memory-limit", text, "give the nodes more memory", NEVER)
        return replace(failure, depends_on_cluster=True)

    # One kill may be a peak that the next start avoids.
    reasons = [end.get("reason") for end in terminations(container.status)]
    is_repeated = reasons.count("OOMKilled") > 1 or container.restarts > 1
    is_certain = is_repeated and not container.is_running

    text = f"container {container.name} is killed at its memory limit of {limit}"
    has_own_limit = "memory" in written_quantities(container.spec, "limits")
    limited = f"container {container.name}" if has_own_limit else "the pod"
    remedy = f"Raise resources.limits.memory of {limited}, or make the program use less."
    return container.failure("memory-limit", text, remedy, 0 if is_certain else NEVER)


def _last_event(events: list[Object], container: Container, reason: str) -> str:
    """Returns the message of the latest event with this reason about a container or its whole pod."""
    return str(latest(container.pod, events, reason, container=container.name).get("message", ""))
