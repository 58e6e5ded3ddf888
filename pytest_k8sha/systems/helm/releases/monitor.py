"""Follows the hooks and the workloads of a release, and notices early when one cannot finish."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.conditions import readiness
from pytest_k8sha.core import clock
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.rollouts import is_on_delete, is_settled
from pytest_k8sha.core.wait import report_wait
from pytest_k8sha.systems.helm.releases import simulation
from pytest_k8sha.systems.helm.releases.objects import WORKLOADS, ReleaseObjects
from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure, diagnose

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.systems.helm.releases.containers.inspector import Inspector

_DIAGNOSE_AFTER = 1.0
"""Seconds. Most rollouts on simulated nodes have ended by then, without a request for their pods and events."""
_FURTHER_FAILURES = 15.0
"""Seconds to wait for the other workloads after one has failed on real nodes. They may depend on it."""


class Monitor:
    """Watches the pods of one release."""

    def __init__(self, cluster: Cluster, objects: ReleaseObjects) -> None:
        self._cluster = cluster
        self._objects = objects
        self._is_simulated = simulation.is_needed(cluster)
        self._since: dict[tuple[Key, int, str], float] = {}
        """When each current failure was first seen, by its object, that object's generation, and its code."""

        self._inspector: Inspector | None = None
        if not self._is_simulated:
            from pytest_k8sha.systems.helm.releases.containers import inspector

            self._inspector = inspector.Inspector(cluster, objects)

    def stuck_hooks(self, hooks: Iterable[Key]) -> list[PodFailure]:
        """Returns the hooks that will not succeed. Call it repeatedly while Helm runs."""
        running = self._unfinished_hooks(hooks)
        if self._is_simulated:
            self._objects.provision_volumes()
            for hook in running:
                if hook["kind"] == "Pod":
                    simulation.complete(self._cluster, hook)

        return self._with_logs(self._permanent_failures(running))

    def failed_hooks(self, hooks: Iterable[Key]) -> list[PodFailure]:
        """Returns why each hook has not succeeded, when Helm no longer waits for it."""
        return self._explain(self._unfinished_hooks(hooks))

    def await_workloads(self, timeout: float) -> list[PodFailure]:
        """Waits until the release's workloads are rolled out, and its Jobs are complete. Returns those that are not."""
        deadline = clock.Deadline(timeout)
        failed: dict[Key, PodFailure] = {}
        first_failure = 0.0
        while True:
            if self._is_simulated:
                self._objects.provision_volumes()

            pending = self._pending_workloads()
            if not pending:
                self._since.clear()
                return []
            if deadline.passed:
                return self._explain(pending)

            if deadline.spent > _DIAGNOSE_AFTER:
                failed = self._failed_workloads(pending, failed)
                if not any(map(self._is_final, failed.values())):
                    first_failure = deadline.spent

                has_waited = deadline.spent - first_failure > _FURTHER_FAILURES
                if has_waited or len(failed) == len(pending):
                    return list(failed.values())

            report_wait(f"{Key.of(pending[0])} is ready", deadline)
            clock.pause(min(0.05 + deadline.spent / 20, 1.0))

    def _pending_workloads(self) -> list[Object]:
        workloads = self._objects.read(*WORKLOADS, "Job").workloads("Job").values()
        if not self._inspector:
            return [workload for workload in workloads if not _is_finished(workload)]

        pods = list(self._objects.read("Pod").objects.values())
        pending = []
        for workload in workloads:
            is_steady = self._inspector.is_steady(workload, pods)
            if not (is_steady and _is_finished(workload)):
                pending.append(workload)
        return pending

    def _failed_workloads(
        self, pending: list[Object], earlier: dict[Key, PodFailure]
    ) -> dict[Key, PodFailure]:
        """Returns the permanent failures of the pending workloads."""
        # Between two crashes a container runs, and shows no failure.
        keys = set(map(Key.of, pending))
        failed = {
            key: each for key, each in earlier.items() if key in keys and self._is_final(each)
        }

        others = [workload for workload in pending if Key.of(workload) not in failed]
        for failure in self._with_logs(self._permanent_failures(others)):
            failed[failure.key] = failure
        return failed

    def _is_final(self, failure: PodFailure) -> bool:
        """Whether a permanent failure decides the step, whatever the other workloads do."""
        return not (self._is_simulated or failure.depends_on_cluster)

    def _unfinished_hooks(self, hooks: Iterable[Key]) -> list[Object]:
        unfinished = []
        for key in hooks:
            api_version = "v1" if key.kind == "Pod" else "batch/v1"
            hook = self._cluster.resource(api_version, key.kind).find(key.name, key.namespace)
            if hook and not _is_finished(hook):
                unfinished.append(hook)
        return unfinished

    def _diagnose(self, workloads: list[Object]) -> dict[Key, PodFailure]:
        failures = {}
        by_namespace = grouped((obj["metadata"]["namespace"], obj) for obj in workloads)
        for namespace, members in by_namespace.items():
            pods = self._cluster.resource("v1", "Pod").list(namespace)
            events = self._cluster.resource("v1", "Event").list(namespace)
            for workload in members:
                if self._inspector:
                    failure = self._inspector.diagnose(workload, pods, events)
                else:
                    failure = diagnose(self._cluster, workload, pods, events)

                if failure:
                    failures[failure.key] = failure
        return failures

    def _permanent_failures(self, workloads: list[Object]) -> list[PodFailure]:
        generations = {Key.of(obj): obj["metadata"].get("generation", 0) for obj in workloads}
        now = clock.now()

        since = {}
        permanent = []
        for key, failure in self._diagnose(workloads).items():
            identity = key, generations[key], failure.code
            since[identity] = self._since.get(identity, now)
            if now - since[identity] >= failure.timeout:
                permanent.append(failure)

        self._since = since
        return permanent

    def _explain(self, workloads: list[Object]) -> list[PodFailure]:
        """Returns a failure for each workload, also where no cause is visible."""
        diagnosed = self._diagnose(workloads)
        failures = []
        for workload in workloads:
            key = Key.of(workload)
            _, state = readiness(workload)
            timeout = PodFailure(
                key,
                "timeout",
                f"it did not finish within the timeout: {state}",
                "if it needs more time, raise the timeout",
                depends_on_cluster=self._is_simulated,
            )
            failures.append(diagnosed.get(key, timeout))
        return self._with_logs(failures)

    def _with_logs(self, failures: list[PodFailure]) -> list[PodFailure]:
        if not self._inspector:  # a simulated pod has no log
            return failures
        return [self._inspector.with_log(failure) for failure in failures]


def _is_finished(obj: Object) -> bool:
    """Whether there is nothing more to wait for."""
    if is_being_deleted(obj) or value_at(obj, "spec.suspend") or value_at(obj, "spec.paused"):
        return True
    if obj["kind"] == "Pod":
        return bool(value_at(obj, "status.phase") == "Succeeded")

    if is_on_delete(obj):
        return is_settled(obj)

    is_ready, _ = readiness(obj)
    return is_ready
