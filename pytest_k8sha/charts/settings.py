"""Judges whether the pods pick up the settings that an upgrade changes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.charts import differences
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core.kubernetes.containers import all_containers, long_running
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.text import listed
from pytest_k8sha.systems.helm.releases.objects import State, pods_of

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

_FIELDS = {"ConfigMap": "configMap", "Secret": "secret"}
_RELOADER = re.compile("reload|watcher")
_RESTARTED_BY_OPERATOR = re.compile(r"reloader\.stakater\.com/|wave\.pusher\.com/")


@dataclass(frozen=True)
class _Use:
    """How a container reads some keys of a ConfigMap or a Secret."""

    names: set[str]
    container: Object
    is_updated: bool = False
    """Whether the kubelet updates the files while the container runs."""


def findings(history: History) -> Iterator[Finding]:
    always_changing: dict[Key, set[str]] = {}
    for repeat in history.completed(StepName.REPEAT):
        always_changing = differences.changed_data(repeat, *_FIELDS)

    for step in history.completed(StepName.UPGRADE):
        for source, names in differences.changed_data(step, *_FIELDS).items():
            intended = names - always_changing.get(source, set())
            for key, workload in _not_restarted(step).items():
                if key.namespace == source.namespace:
                    yield from _judge(history, key, workload, source, intended)


def _not_restarted(step: ReleaseStep) -> dict[Key, Object]:
    """Returns the workloads whose template is the same, and that still have a pod from before the step."""

    def pod_uids(workload: Object, state: State) -> set[str]:
        return {pod["metadata"]["uid"] for pod in pods_of(workload, state.all("Pod").values())}

    restarted = differences.changed_templates(step)
    return {
        key: workload
        for key, workload in step.after.workloads().items()
        if key not in restarted and pod_uids(workload, step.before) & pod_uids(workload, step.after)
    }


def _judge(
    history: History, key: Key, workload: Object, source: Key, changed: set[str]
) -> Iterator[Finding]:
    template = built_in_template(workload)
    uses = [use for use in _uses(template["spec"], source, changed) if use.names]
    if not uses:
        return

    names = sorted(set().union(*(use.names for use in uses)))
    text = f"the upgrade changes {listed(names)} in {history.names([source])}, but does not restart its pods"
    code = f"setting-not-applied:{source.kind}/{source.name}"
    annotations = annotations_of(workload) | annotations_of(template)
    if any(map(_RESTARTED_BY_OPERATOR.search, annotations)):
        yield history.skipped(key, f"{text}. An annotation asks an operator to restart them")
    elif any(_is_reloader(use) for use in uses):
        yield history.skipped(key, f"{text}. They have a container that reloads the files")
    elif all(use.is_updated for use in uses):
        text += ". The files are updated, but the program sees that only if it reloads them"
        yield history.failed(key, text, code)
    else:
        yield history.failed(key, f"{text}, which read it only when they start", code)


def _is_reloader(use: _Use) -> bool:
    return use.is_updated and bool(
        _RELOADER.search(f"{use.container['name']} {use.container['image']}")
    )


def _uses(spec: Object, source: Key, changed: set[str]) -> Iterator[_Use]:
    """Yields each way in which the containers of a pod read the changed keys. Optional references count too."""
    field = _FIELDS[source.kind]
    files = {
        volume["name"]: _files(volume, source, changed) for volume in spec.get("volumes") or ()
    }

    for container in all_containers(spec):
        for entry in container.get("envFrom") or ():
            if value_at(entry, f"{field}Ref.name") == source.name:
                yield _Use(changed, container)

        for variable in container.get("env") or ():
            reference = value_at(variable, f"valueFrom.{field}KeyRef") or {}
            if reference.get("name") == source.name:
                yield _Use(changed & {reference["key"]}, container)

        keeps_running = container in long_running(spec)
        for mount in container.get("volumeMounts") or ():
            by_path = files.get(mount["name"], {})
            sub_path = mount.get("subPath")
            if not sub_path:
                yield _Use(set(by_path.values()), container, is_updated=keeps_running)
            elif sub_path in by_path:
                yield _Use({by_path[sub_path]}, container)


def _files(volume: Object, source: Key, changed: set[str]) -> dict[str, str]:
    """Returns the changed keys that a volume holds, by their path in it."""
    files: dict[str, str] = {}
    for part in (volume, *(value_at(volume, "projected.sources") or ())):
        reference = part.get(_FIELDS[source.kind]) or {}
        if source.name not in {reference.get("name"), reference.get("secretName")}:
            continue

        items = reference.get("items") or [{"key": name, "path": name} for name in changed]
        files |= {item["path"]: item["key"] for item in items if item["key"] in changed}
    return files
