"""Surrounds an upgrade or a rollback with requests, test data, and a look at what an operator manages."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.charts.real_pods.data import DataTracker
from pytest_k8sha.charts.real_pods.observations import Observation
from pytest_k8sha.charts.real_pods.operators import ManagedWorkloads
from pytest_k8sha.charts.real_pods.traffic import ReleaseTraffic
from pytest_k8sha.charts.steps import StepName
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.wait import wait_at_most

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.charts.history import History
    from pytest_k8sha.charts.real_pods.service_requests import Request
    from pytest_k8sha.charts.steps import ReleaseStep
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.systems.helm.releases.runner import ReleaseRunner


class Observer:
    """Observes the upgrade of one release, and then its rollback."""

    def __init__(self, runner: ReleaseRunner, history: History, folder: Path) -> None:
        self._runner = runner
        self._history = history
        self._data = DataTracker(runner.cluster, runner.namespace, folder)
        self._answered: dict[Key, Request] = {}

    def observe(self, run_step: Callable[[], ReleaseStep]) -> ReleaseStep:
        """Runs a step. Adds an observation to the history if the pods are ready before and after it."""
        ignored = {StepName.TEST, StepName.REFUSED_UPGRADE}
        earlier = [step for step in self._history.steps if step.name not in ignored]
        if not all(map(_is_ready, earlier)):
            return run_step()

        managed = ManagedWorkloads(self._runner, self._history)
        managed.await_start()
        self._await_termination()
        self._data.write()

        with ExitStack() as stack:
            traffic = ReleaseTraffic(self._runner, stack, self._answered)
            traffic.start()
            step = run_step()
            if not _is_ready(step):
                return step

            # Requests get lost while the old pods stop, and only then does a new operator become the leader.
            self._await_termination()
            changes = managed.await_changes(step)
            requests = traffic.finish(step)

        if step.replaced:
            reason = "objects were deleted after a refusal, which can interrupt any request"
            requests = [replace(item, why_skipped=reason, reasons={}) for item in requests]

        observation = Observation(step.name, requests, self._data.read(), changes)
        self._history.observations.append(observation)
        return step

    def _await_termination(self) -> None:
        def have_ended() -> bool:
            pods = self._runner.objects.read("Pod").objects.values()
            return not any(map(is_being_deleted, pods))

        goal = "the old pods have terminated"
        wait_at_most(have_ended, goal=goal, timeout=self._runner.timeout, interval=0.5, growth=1.0)


def _is_ready(step: ReleaseStep) -> bool:
    return step.succeeded and not step.not_ready
