"""Finds the workloads that the operator of a release manages, and whether a step restarts them."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.charts.real_pods.observations import Managed
from pytest_k8sha.charts.steps import StepName
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.clusters.verbs.conditions import readiness
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.systems.helm.releases.objects import DEFINITION, WORKLOADS, pods_of

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.charts.steps import ReleaseStep
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.systems.helm.releases.runner import ReleaseRunner

REACTION = 30.0
"""Seconds for a ready operator to act. It first waits for the lease of its predecessor, usually for 15 seconds."""
_QUIET = 5.0
"""Seconds without a change after which an operator that has acted is done."""


class _Status(NamedTuple):
    pods: frozenset[str]
    is_ready: bool


class ManagedWorkloads:
    """Compares them before and after one step. It does not wait for a release without custom resources."""

    def __init__(self, runner: ReleaseRunner, history: History) -> None:
        self._runner = runner
        self._before: dict[Key, _Status] = {}
        self._is_first_step = not history.step(StepName.UPGRADE)

        written = history.steps[-1].after.written
        applied = [Key.of(manifest) for manifest in manifests.load(history.case.manifests)]
        custom = [key for key in (*written, *applied) if key.group not in BUILT_IN_GROUPS]
        self._resources = [key for key in custom if key.kind not in history.placeholders]
        self._applied = {(key.kind, key.name) for key in applied}
        self._defines_kinds = any(key.kind == DEFINITION for key in written)

    def await_start(self) -> None:
        """Waits until the operator has created its workloads, and they are ready."""
        if self._resources:
            self._before = self._await_reaction() if self._is_first_step else self._read()

    def await_changes(self, step: ReleaseStep) -> Managed | None:
        if not self._before:
            may_be_operator = self._defines_kinds and step.after.workloads()
            return Managed() if may_be_operator else None

        after = self._await_reaction()
        restarted = self._restarted(after)
        unchanged = [key for key in self._before if key not in restarted]
        not_ready = [key for key, status in after.items() if not status.is_ready]
        return Managed(restarted, unchanged, not_ready)

    def _restarted(self, current: dict[Key, _Status]) -> list[Key]:
        return [
            key
            for key, status in self._before.items()
            if key not in current or status.pods - current[key].pods
        ]

    def _await_reaction(self) -> dict[Key, _Status]:
        reaction = clock.Deadline(REACTION)
        quiet = clock.Deadline(_QUIET)
        last = self._before

        def has_settled() -> bool:
            nonlocal last, quiet
            current = self._read()
            if current != last:
                last = current
                quiet = clock.Deadline(_QUIET)

            # Once all are replaced, a longer wait cannot show more.
            has_acted = bool(current) and self._restarted(current) == list(self._before)
            is_ready = all(status.is_ready for status in current.values())
            return is_ready and quiet.passed and (has_acted or reaction.passed)

        goal = "the operator's workloads have settled"
        timeout = REACTION + self._runner.timeout
        wait_at_most(has_settled, goal=goal, timeout=timeout, interval=1.0, growth=1.0)
        return last

    def _read(self) -> dict[Key, _Status]:
        cluster = self._runner.cluster
        written = self._runner.objects.read("Pod").written
        namespaces = {key.namespace for key in self._resources if key.namespace}

        statuses = {}
        for namespace in sorted({self._runner.namespace, *namespaces}):
            pods = cluster.resource("v1", "Pod").list(namespace)
            pods = [pod for pod in pods if not is_terminated(pod)]
            candidates = list(pods)
            for kind in WORKLOADS:
                candidates += cluster.resource("apps/v1", kind).list(namespace)

            for obj in candidates:
                if Key.of(obj) not in written and self._is_managed(obj):
                    uids = frozenset(pod["metadata"]["uid"] for pod in pods_of(obj, pods))
                    is_ready, _ = readiness(obj)
                    statuses[Key.of(obj)] = _Status(uids, is_ready)
        return statuses

    def _is_managed(self, obj: Object) -> bool:
        key = Key.of(obj)
        owner = owner_of(obj)
        if key.namespace != self._runner.namespace:
            return group_of(owner) in {resource.group for resource in self._resources}
        if owner:
            return group_of(owner) not in BUILT_IN_GROUPS

        # Some operators set no owner. In this namespace, nobody else creates workloads.
        return key.kind != "Pod" and (key.kind, key.name) not in self._applied
