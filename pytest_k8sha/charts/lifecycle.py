"""Takes a release through its steps, and records what each one does."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.charts import autoscalers, guards, placeholders, refusals, stale_crds, workarounds
from pytest_k8sha.charts.history import History
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError, KindNotServed
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import annotations_of
from pytest_k8sha.systems.helm.releases import simulation
from pytest_k8sha.systems.helm.releases.downloads import helm_version
from pytest_k8sha.systems.helm.releases.masking import ValueMask
from pytest_k8sha.systems.helm.releases.node_pools import NodePools
from pytest_k8sha.systems.helm.releases.objects import DEFINITION, State, hook_events
from pytest_k8sha.systems.helm.releases.runner import Operation, ReleaseRunner

if TYPE_CHECKING:
    from pytest_k8sha.charts.case import UpgradeCase
    from pytest_k8sha.charts.rendering import Rendering
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.plugin.fixture_support.release_context import ReleaseContext
    from pytest_k8sha.systems.helm.releases.configuration import Configuration


class UpgradeTester:
    """Runs cases one after the other, because two releases of a chart share its cluster-wide objects."""

    def __init__(self, context: ReleaseContext) -> None:
        self._context = context
        self._cluster = context.cluster
        self._mask = ValueMask(self._cluster.run)

    def run(self, cases: Iterable[UpgradeCase]) -> list[History]:
        version = helm_version()
        histories = []
        for case in cases:
            history = History(case, version, simulation.is_needed(self._cluster), self._mask)
            try:
                self._run_case(history)
            except K8shaError as error:
                history.error = self._mask(str(error))
            histories.append(history)
        return histories

    def _run_case(self, history: History) -> None:
        case = history.case
        self._mask.learn(case.new)
        if case.old:
            with self._release(history) as release:
                release.upgrade_from(case.old)

        if case.keeps_old_values:  # nobody installs the new version with those
            return

        # An upgrade can rely on what the old version has created, such as a CRD, so it does not prove an install.
        upgrade = history.step(StepName.UPGRADE)
        if upgrade is None or upgrade.runs:
            with self._release(history) as release:
                release.install_new(with_further_steps=upgrade is None)

    @contextmanager
    def _release(self, history: History) -> Iterator[_Release]:
        """Yields a release in a new namespace, and removes both afterwards."""
        case = history.case
        namespace = self._cluster.create_namespace()
        history.namespaces.append(namespace)

        runner = ReleaseRunner(self._cluster, case.release, namespace, case.timeout, self._mask)
        nodes = NodePools(self._cluster, runner.objects)
        runner.on_stored = nodes.after_write
        try:
            yield _Release(self._context, runner, history, nodes)
        finally:
            with self._context.teardown_of(f"release {case.release}"):
                runner.remove()
                nodes.delete_pods()
            with self._context.teardown_of(f"namespace {namespace}"):
                self._cluster.delete_namespace(namespace, wait=False)


def _unvalidated(configuration: Configuration) -> Configuration:
    """Spares Helm the OpenAPI schemas, which take most of its time. The API server still validates each object.

    This is for the old version, and for a new one that Helm has already accepted.
    """
    return replace(configuration, options=(*configuration.options, "--disable-openapi-validation"))


class _Release:
    """The steps of one release."""

    def __init__(
        self, context: ReleaseContext, runner: ReleaseRunner, history: History, nodes: NodePools
    ) -> None:
        self._context = context
        self._cluster = context.cluster
        self._runner = runner
        self._history = history
        self._nodes = nodes
        self._new = history.case.new
        self._state = State()
        self._scaled: set[Key] = set()
        # Renderings are compared, so all get the same kinds, whatever the release defines meanwhile.
        self._render = partial(
            guards.render_with_required_apis, runner, kinds=self._cluster.client.discovery.kinds
        )

    def upgrade_from(self, old: Configuration) -> None:
        with self._rendering():
            install = self._install(StepName.OLD_INSTALL, _unvalidated(old))
        if not install.runs:
            return

        observe = self._observer()
        upgrade = observe(self._upgrade_with_workarounds)
        has_crds_folder = any(
            document.is_in_crds_folder for document in self._history.new.documents
        )
        was_refused = upgrade.replaced or not upgrade.succeeded
        if has_crds_folder or was_refused or self._history.placeholders:
            self._history.old = self._render(old)
            self._read_definitions()

        if self._history.case.keeps_old_values and not upgrade.operation.has_revision:
            self._history.rejects_old_values = guards.rejects_values(
                self._runner, self._new, self._cluster.kinds
            )

        if upgrade.runs:
            self._upgrade(StepName.REPEAT)
            self._test()

        # The rollback of a replaced object would be refused for the same field.
        if self._runner.revision > 1 and not upgrade.replaced:
            roll_back = partial(self._runner.rollback, 1)
            rollback = observe(partial(self._step, StepName.ROLLBACK, roll_back))
            if upgrade.runs and rollback.runs:
                self._interrupt_and_retry()

        self._step(StepName.UNINSTALL, self._runner.uninstall)

    def install_new(self, *, with_further_steps: bool) -> None:
        if not with_further_steps:
            self._install(StepName.NEW_INSTALL, self._new)
            return

        with self._rendering():
            install = self._install(StepName.NEW_INSTALL, self._new)
        if install.runs:
            self._upgrade(StepName.REPEAT)
            self._test()
            self._step(StepName.UNINSTALL, self._runner.uninstall)

    def _observer(self) -> Callable[[Callable[[], ReleaseStep]], ReleaseStep]:
        """Returns a function that runs a step. On real nodes, it also sends requests and follows the data."""
        if self._runner.is_simulated:
            return lambda run_step: run_step()

        from pytest_k8sha.charts.real_pods.observer import Observer

        self._autoscale()  # beforehand, so that its effects do not count as those of the upgrade
        return Observer(self._runner, self._history, self._context.new_folder()).observe

    @contextmanager
    def _rendering(self) -> Iterator[None]:
        """Renders the new version twice during the block."""
        with ThreadPoolExecutor(1) as pool:
            first = pool.submit(self._render, self._new)
            second = pool.submit(self._render, self._new)
            yield
        self._history.new = first.result()
        self._history.new_again = second.result()

    def _install(self, name: StepName, configuration: Configuration) -> ReleaseStep:
        # The user's custom resources can only follow the chart that defines their kinds.
        waiting = self._create_served(manifests.load(self._history.case.manifests))
        step = self._step(name, partial(self._runner.install, configuration), configuration)
        if step.runs and waiting:
            self._cluster.await_kinds(step.after.all(DEFINITION).values())
            for manifest in waiting:
                self._runner.objects.create(manifest)
        return step

    def _create_served(self, objects: list[Object]) -> list[Object]:
        """Creates the objects whose kinds the cluster serves, and returns the others."""
        self._cluster.node_images.load_named(objects)
        waiting = []
        for manifest in objects:
            try:
                created = self._runner.objects.create(manifest)
            except KindNotServed:
                waiting.append(manifest)
                continue

            if created["kind"] == DEFINITION:
                self._cluster.await_kinds([created])
        return waiting

    def _upgrade(self, name: StepName) -> ReleaseStep:
        self._autoscale()
        configuration = _unvalidated(self._new) if name is StepName.REPEAT else self._new
        return self._step(name, partial(self._runner.upgrade, configuration), configuration)

    def _upgrade_with_workarounds(self) -> ReleaseStep:
        """Upgrades. After a refusal it goes on as users do, because Helm deletes objects only at the end."""
        step = self._upgrade(StepName.UPGRADE)
        while not step.succeeded:
            to_replace = workarounds.replaceable(step)
            to_adopt = workarounds.adoptable(step)
            if {*to_replace, *to_adopt} <= {*step.replaced, *step.adopted}:
                break

            for key in to_replace:
                workarounds.delete(self._runner, step.after, key)
            for key in to_adopt:
                workarounds.adopt(self._runner, step.after, key)

            refused = step
            refused.name = StepName.REFUSED_UPGRADE
            step = self._step(StepName.UPGRADE, partial(self._runner.upgrade, self._new), self._new)
            step.continue_from(refused, replaced=to_replace, adopted=to_adopt)
        return step

    def _read_definitions(self) -> None:
        """Reads them by name, because a hook or an operator may have created some that Helm has never written."""
        definitions = self._cluster.resource("apiextensions.k8s.io/v1", DEFINITION)
        for key in stale_crds.changed(self._history.old, self._history.new):
            self._history.definitions[key] = definitions.find(key.name)

    def _autoscale(self) -> None:
        targets = autoscalers.targets(self._state)
        unscaled = targets.keys() - self._scaled
        for key in unscaled:
            autoscalers.scale(self._cluster, key, self._state.objects[key], targets[key])

        if unscaled:
            self._scaled |= unscaled
            self._runner.monitor.await_workloads(self._runner.timeout)
            self._state = self._runner.objects.read()

    def _test(self) -> None:
        events = [hook_events(manifest) for manifest in self._history.new.templates()]
        has_tests = any(names & {"test", "test-success"} for names in events)
        if has_tests and not self._runner.is_simulated:
            self._step(StepName.TEST, self._runner.test)

    def _interrupt_and_retry(self) -> None:
        """Kills an upgrade after a hook that Helm 3 cannot create twice, rolls back, and upgrades again."""
        hooks = filter(refusals.survives_interruption, self._history.new.templates())
        if not any(hooks) or not self._history.helm_version.startswith("3."):
            return

        interrupted = self._runner.upgrade(
            self._new, kill_after=lambda write: refusals.survives_interruption(write.answer)
        )
        if interrupted.is_killed and self._runner.rollback(1).succeeded:
            self._step(StepName.RETRY, partial(self._runner.upgrade, self._new))

    def _step(
        self,
        name: StepName,
        command: Callable[[], Operation],
        configuration: Configuration | None = None,
    ) -> ReleaseStep:
        self._context.progress(f"{self._history.case}: {name}")
        start = clock.now()
        operation = command()

        # With a new API, the chart can render further objects that need a placeholder.
        templates: list[Object] = []
        while configuration and not operation.succeeded and not operation.has_revision:
            self._cluster.client.discovery.forget()  # Helm may have created the files of crds/
            rendering = self._render(configuration, kinds=self._cluster.kinds)
            if not self._create_placeholders(self._missing_definitions(name, rendering)):
                templates = rendering.templates(with_definitions=True)
                break
            operation = command()

        added_nodes = self._nodes.take_added()
        not_ready = []
        if operation.succeeded and name not in {StepName.TEST, StepName.UNINSTALL}:
            not_ready = self._runner.monitor.await_workloads(self._runner.timeout)

        before = self._state
        self._state = self._runner.objects.read()
        step = ReleaseStep(
            name,
            operation,
            before,
            self._state,
            clock.now() - start,
            not_ready,
            added_nodes=added_nodes,
        )
        self._find_obstacles(step, templates)
        self._history.steps.append(step)
        return step

    def _missing_definitions(self, name: StepName, rendering: Rendering) -> list[Object]:
        """Returns the placeholders that a step may get."""
        later = self._render(self._new) if name is StepName.OLD_INSTALL else None
        definitions = placeholders.definitions_for(rendering, self._cluster.kinds, later)
        old = self._history.case.old
        if not (definitions and old and name is StepName.UPGRADE):
            return definitions

        # If an object leaves an API that really exists, the new one is most likely misspelt.
        doubtful = {
            placeholders.kind_of(after)
            for before, after in placeholders.moved(self._render(old), rendering)
            if placeholders.kind_of(before) not in self._history.placeholders
        }
        return [item for item in definitions if placeholders.defined_kind(item) not in doubtful]

    def _create_placeholders(self, definitions: list[Object]) -> bool:
        """Returns whether it created any. On an existing cluster, a missing definition is a result."""
        if not definitions or not self._cluster.state.made:
            return False

        for definition in definitions:
            self._runner.objects.create(definition)
            self._history.placeholders.append(placeholders.defined_kind(definition))
        self._cluster.await_kinds(definitions)
        return True

    def _find_obstacles(self, step: ReleaseStep, templates: list[Object]) -> None:
        """Records the objects whose kind is not served, and those that exist but not as a part of this release."""
        for manifest in templates:
            key = Key.of(manifest)
            if hook_events(manifest) or not key.name:
                continue

            namespace = key.namespace or self._runner.namespace
            try:
                resource = self._cluster.resource(manifest["apiVersion"], key.kind)
            except KindNotServed:
                step.unserved[replace(key, namespace=namespace)] = manifest["apiVersion"]
                continue

            existing = resource.find(key.name, namespace)
            owner = annotations_of(existing or {}).get("meta.helm.sh/release-namespace")
            if existing and owner != self._runner.namespace:
                step.foreign.append(Key.of(existing))
