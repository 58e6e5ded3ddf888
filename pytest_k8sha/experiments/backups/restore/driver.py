"""Restores a backup, compares each object with it, and waits until the application is back."""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

from pytest_k8sha.core.clock import Deadline
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.experiments.backups.isolation import startup_delay
from pytest_k8sha.experiments.backups.manifests import completeness
from pytest_k8sha.experiments.backups.outcome.verdicts import is_ready_resource
from pytest_k8sha.experiments.backups.outcome.waiting import TIMEOUT, await_outcome
from pytest_k8sha.experiments.backups.restore import safeguards
from pytest_k8sha.experiments.backups.restore.safeguards import Exemptions, Safeguards

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.method import RestoreMethod

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_STABLE_NAMES = frozenset({"Deployment.apps", "StatefulSet.apps", "DaemonSet.apps"})
"""The workloads that an operator creates again under the same names. Pods and ReplicaSets may get new ones."""


class Restore:
    """One restore, and its results. Call `run`, or each of its steps in turn."""

    def __init__(
        self,
        method: RestoreMethod,
        destination: Destination,
        exemptions: Exemptions | None = None,
        timeout: float = TIMEOUT,
    ) -> None:
        self._method = method
        self._destination = destination
        self._exemptions = exemptions or Exemptions()
        self._live: dict[Key, Object] = {}
        self._errors: list[Finding] = []
        self.deadline = Deadline(timeout)
        self.safeguards = Safeguards()

        self.expected: dict[Key, Object] = {}
        """The objects that must come back, in the restored namespaces."""
        self.duration = 0.0
        """The seconds until all objects were created."""
        self.comparison = completeness.Completeness()
        self.left_out: list[Finding] = []
        """A finding for each object that a real recovery would bring back, and this restore does not."""
        self.outcome: list[Finding] = []
        """The findings about claims, workloads, Services and the isolation."""

    def run(self) -> Self:
        self.prepare()
        self.create()
        self.await_application()
        return self

    def prepare(self) -> None:
        """Raises `Inconclusive` if nothing may be restored, or the pods cannot be isolated."""
        method = self._method
        self._destination.prepare(method, self.deadline)
        self.safeguards = safeguards.set_up(method, self._destination, self._exemptions)
        self.expected = self._destination.moved(self.safeguards.permitted(method.restorable))

        for key, reason in sorted(self.safeguards.left_out.items()):
            if key in method.restorable:
                self.left_out.append(Finding.skipped(key, f"it was not restored: {reason}"))

    def create(self) -> None:
        """Creates the objects, and compares them with the backup before the application has had time to change them."""
        self._errors = self._method.create(self._destination, self.safeguards, self.deadline)
        self.duration = self.deadline.spent

        live, unlisted = self._destination.inventory()
        self._live = {key: startup_delay.removed(obj) for key, obj in live.items()}
        self.comparison = self._method.compare(self.expected, self._live, unlisted)

    def operated_objects(self) -> dict[Key, Object]:
        """Returns the custom resources that were ready, and the workloads of operators, unless they are left out."""
        if self._destination.runs_nothing:
            return {}

        objects = self._method.objects
        left_out_uids = {objects[key]["metadata"].get("uid") for key in self.safeguards.left_out}
        workloads = {}
        for key, obj in self.safeguards.permitted(objects).items():
            owner = controller(obj)
            if key.qualified not in _STABLE_NAMES or not owner or is_being_deleted(obj):
                continue

            # Without its owner, a workload exists only if the method has restored it.
            if owner.get("uid") not in left_out_uids or self._destination.key_of(key) in self._live:
                workloads[key] = obj

        resources = {key: obj for key, obj in self.present().items() if is_ready_resource(obj)}
        return resources | self._destination.moved(workloads)

    def present(self) -> dict[Key, Object]:
        """Returns the expected objects that exist. The comparison reports the others."""
        return {key: obj for key, obj in self.expected.items() if key in self._live}

    def await_application(self, timeout: float = TIMEOUT) -> None:
        """Waits until the application is back, or makes no more progress."""
        destination = self._destination
        omitted = map(destination.key_of, [*self.safeguards.left_out, *self._method.absent])
        is_renamed = any(original != name for original, name in destination.namespaces.items())
        findings = await_outcome(
            destination.cluster,
            self.present(),
            operated=self.operated_objects(),
            omitted=set(omitted) - self._live.keys(),
            simulate=destination.simulate,
            beside_original=is_renamed and destination.is_origin_of(self._method),
            timeout=timeout,
        )
        self.outcome = self.safeguards.with_isolation(findings)

    def findings(self) -> list[Finding]:
        """Returns all findings, except those about the objects that are equal, extra or skipped by a rule."""
        compared = completeness.findings(self.comparison)
        unmet = [finding for finding in compared if finding.is_failed or finding.is_inconclusive]
        return [*self._errors, *unmet, *self.left_out, *self.outcome]

    def report(self, judge: Judge, remedy: str) -> None:
        """Adds all findings to a check. ``remedy`` is for an object that is missing or different."""
        judge.add([*self._errors, *self.left_out])
        completeness.report(judge, self.comparison, remedy=remedy)
        judge.add(self.outcome)
