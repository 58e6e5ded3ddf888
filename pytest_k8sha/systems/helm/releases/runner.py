"""Runs the commands of one release with the user's Helm, and observes what each does."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.api_proxy import ApiProxy
from pytest_k8sha.core import clock, commands
from pytest_k8sha.core.errors import ProgramFailed
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.models.workloads.pod_references import Reference, references
from pytest_k8sha.systems.helm.releases import simulation
from pytest_k8sha.systems.helm.releases.monitor import Monitor
from pytest_k8sha.systems.helm.releases.objects import ReleaseObjects, hook_events
from pytest_k8sha.systems.helm.releases.writes import Write, WriteRecorder

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.systems.helm.releases.configuration import Configuration
    from pytest_k8sha.systems.helm.releases.masking import ValueMask
    from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure

_INTERVAL = 0.3
_GRACE = 5.0
"""Seconds for Helm to record a revision as failed, after SIGTERM."""
_OWN_TIME = 120.0
"""Seconds that Helm may need between two writes, besides the time for which it waits."""
_REDIRECTING = ("HELM_KUBE", "HELM_DRIVER", "HELM_NAMESPACE", "HELM_DEBUG")
"""The prefixes of variables that would select another cluster or storage, or print the values."""


def helm_environment(kubeconfig: Path, cache: Path) -> dict[str, str]:
    """Returns the variables with which Helm reaches the cluster of a kubeconfig, and no other."""
    env = {name: text for name, text in os.environ.items() if not name.startswith(_REDIRECTING)}
    return env | {"KUBECONFIG": str(kubeconfig), "KUBECACHEDIR": str(cache)}


@dataclass
class Operation:
    """One command of Helm, and what was observed while it ran."""

    code: int = 0
    output: str = ""
    writes: list[Write] = field(default_factory=list)
    hooks: list[Key] = field(default_factory=list)
    """The Jobs and pods that Helm has started as hooks."""
    failed_hooks: dict[Key, PodFailure] = field(default_factory=dict)
    missing: list[tuple[Key, Reference]] = field(default_factory=list)
    """The Secrets and ConfigMaps that hooks lacked when they started. A simulated pod starts without them."""
    is_killed: bool = False

    @property
    def succeeded(self) -> bool:
        return self.code == 0

    @property
    def has_revision(self) -> bool:
        """Whether Helm got as far as storing a revision, which it does before its hooks and templates."""
        return any(write.is_release_record for write in self.writes)

    @property
    def refusals(self) -> list[Write]:
        """The objects whose last write was refused. Helm retries some."""
        last = {
            write.key: write
            for write in self.writes
            if write.method != "DELETE" or write.is_refused
        }
        return [write for _, write in sorted(last.items()) if write.is_refused]


class ReleaseRunner:
    """Runs Helm for one release. A command that fails is a result, and raises no error."""

    def __init__(
        self, cluster: Cluster, name: str, namespace: str, timeout: float, mask: ValueMask
    ) -> None:
        self.cluster = cluster
        self.name = name
        self.namespace = namespace
        self.timeout = timeout
        self.is_simulated = simulation.is_needed(cluster)
        self.objects = ReleaseObjects(cluster, namespace)
        self.monitor = Monitor(cluster, self.objects)
        self.mask = mask
        self.is_installed = False
        """Whether this runner has created the release. Another one may have had the name already."""
        self.revision = 0
        self.on_stored: Callable[[Write], None] | None = None
        """Called for each object that Helm has stored, before Helm gets the response."""

        self._folder = cluster.private / nonce("helm")
        self._folder.mkdir(mode=0o700)
        self._operation = Operation()
        self._program: processes.Program | None = None
        self._kill_after: Callable[[Write], bool] | None = None

        recorder = WriteRecorder(
            cluster, before_deletion=self._before_deletion, after_write=self._after_write
        )
        self._proxy = ApiProxy(cluster.client, recorder)
        self._proxy.write_kubeconfig(self._folder / "kubeconfig", cluster.name)

    def install(self, configuration: Configuration) -> Operation:
        self.mask.learn(configuration)
        command = commands.argv("helm install {} {}", self.name, configuration.chart.path)
        return self._run([*command, *configuration.options])

    def upgrade(
        self, configuration: Configuration, *, kill_after: Callable[[Write], bool] | None = None
    ) -> Operation:
        """With ``kill_after``, Helm gets SIGKILL after the first write that matches, as in a cancelled CI job."""
        self.mask.learn(configuration)
        # Without any values, Helm would reuse those of the last revision.
        command = commands.argv(
            "helm upgrade {} {} --reset-values", self.name, configuration.chart.path
        )
        return self._run([*command, *configuration.options], kill_after)

    def rollback(self, revision: int) -> Operation:
        return self._run(commands.argv("helm rollback {} {}", self.name, revision))

    def test(self) -> Operation:
        return self._run(commands.argv("helm test {}", self.name))

    def uninstall(self) -> Operation:
        operation = self._run(commands.argv("helm uninstall {}", self.name))
        self.is_installed = not operation.succeeded
        return operation

    def remove(self) -> None:
        """Deletes all that was created for the release, in whatever state Helm has left it."""
        self._proxy.close()
        self.objects.remove()
        self.objects.await_removal()

    def _run(
        self, command: list[str], kill_after: Callable[[Write], bool] | None = None
    ) -> Operation:
        operation = self._operation = Operation()
        self._kill_after = kill_after
        log = self._folder / "output"
        log.unlink(missing_ok=True)

        options = commands.options(namespace=self.namespace, timeout=f"{self.timeout:g}s")
        program = self._program = processes.start(
            [*command, *options], log=log, env=self.environment, die_with_parent=True
        )
        try:
            operation.code = self._await_exit(program, command[1])
        finally:
            program.end(_GRACE)

        operation.output = self.mask(log.read_text(errors="replace").strip())
        if not operation.succeeded and not operation.is_killed:
            self._note_failures(self.monitor.failed_hooks(operation.hooks))
        self.cluster.snapshot.forget()
        return operation

    @property
    def environment(self) -> dict[str, str]:
        """The variables with which Helm reaches this cluster, and no other."""
        return helm_environment(self._folder / "kubeconfig", self._folder / "cache")

    def _await_exit(self, program: processes.Program, verb: str) -> int:
        """Returns Helm's exit code. Ends it early if a hook cannot succeed."""
        operation = self._operation
        write_count = -1
        while True:
            code = program.wait(_INTERVAL)
            if code is not None:
                return code

            # Helm's timeout applies to each hook, so ours starts again with each write.
            if len(operation.writes) != write_count:
                write_count = len(operation.writes)
                deadline = clock.Deadline(self.timeout + _OWN_TIME)
            if deadline.passed:
                raise ProgramFailed(f"Helm did not end its {verb} within {deadline.spent:.0f} s")

            stuck = self.monitor.stuck_hooks(operation.hooks[-1:])  # hooks run one at a time
            self._note_failures(stuck)
            # If the hook has failed, Helm notices that itself.
            if stuck and program.wait(1.0) is None:
                return program.end(_GRACE) or 1

    def _note_failures(self, failures: list[PodFailure]) -> None:
        for failure in failures:
            self._operation.failed_hooks.setdefault(failure.key, failure)

    def _before_deletion(self, key: Key) -> None:
        # With the deletion policy hook-failed, this is the last chance to read the log.
        if key in self._operation.hooks and not self.is_simulated:
            self._note_failures(self.monitor.failed_hooks([key]))

    def _after_write(self, write: Write) -> None:
        self._operation.writes.append(write)
        self.objects.note(write)
        if write.is_release_record:
            if write.status == 201:
                self.is_installed = True
                self.revision += 1
            return

        self.mask.learn_object(write.key.kind, write.sent)
        if not write.is_stored:
            return

        if self.on_stored:
            self.on_stored(write)

        if self._kill_after and self._program and self._kill_after(write):
            self._operation.is_killed = True
            self._program.id.signal(signal.SIGKILL)
        elif write.kind.qualified in {"jobs.batch", "pods"} and hook_events(write.answer):
            self._note_hook(write)
        elif write.kind.qualified == "services" and self.is_simulated:
            simulation.assign_address(self.cluster, write.answer)

    def _note_hook(self, write: Write) -> None:
        self._operation.hooks.append(write.key)
        if not self.is_simulated:
            return

        for reference in references(built_in_template(write.answer)["spec"]):
            if reference.kind in {"Secret", "ConfigMap"}:
                resource = self.cluster.resource("v1", reference.kind)
                if reference.problem(resource.find(reference.name, write.key.namespace)):
                    self._operation.missing.append((write.key, reference))
