"""Judges whether a chart gives the same result each time: in a repeated upgrade, and when it is rendered twice."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.charts import differences, pods
from pytest_k8sha.charts.rendering import objects_of
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.text import listed
from pytest_k8sha.systems.helm.releases.objects import hook_events

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.finding import Finding

_STABLE_TEMPLATE = (
    "Remove the random value, time or revision from the pod template, or from the Secret or ConfigMap whose checksum "
    "it has. If each upgrade is meant to restart the pods, record that with `k8sha accept`."
)


def findings(history: History) -> Iterator[Finding]:
    for step in history.completed(StepName.REPEAT):
        secrets = _changed_secrets(step)
        for key, names in secrets.items():
            text = f"an upgrade with the same chart and values changes {listed(sorted(names))}"
            yield history.failed(key, text, f"secret-regenerated:{','.join(sorted(names))}")

        for key, changes in differences.changed_templates(step).items():
            text = f"an upgrade with the same chart and values replaces its pods ({listed(changes, 2)})"
            yield history.failed(key, text, "pods-replaced", _STABLE_TEMPLATE)

        for upgrade in history.completed(StepName.UPGRADE):
            yield from _regenerated_once(history, upgrade, secrets)


def _changed_secrets(step: ReleaseStep) -> dict[Key, set[str]]:
    """Helm creates each hook again, so a Secret that is a hook counts only if a workload reads it."""
    used = {
        pods.key_of(reference, key.namespace)
        for key, reference in pods.required_objects(step.after)
    }
    changed = differences.changed_data(step, "Secret")
    return {
        key: names
        for key, names in changed.items()
        if key in used or not hook_events(step.before.objects[key])
    }


def _regenerated_once(
    history: History, upgrade: ReleaseStep, always: dict[Key, set[str]]
) -> Iterator[Finding]:
    """Yields the generated values that the new version keeps from its own release, but not from the old one."""
    for key, names in _changed_secrets(upgrade).items():
        first = history.new.find(key)
        second = history.new_again.find(key)
        if key in always or not first or not second:
            continue

        generated = differences.differing_keys(first, second)
        existing = differences.data_of(upgrade.before.objects[key]).keys()
        lost = sorted(names & generated & existing)
        if lost:
            text = f"the upgrade from the old version generates a new value for {listed(lost)}"
            yield history.failed(key, text, f"secret-regenerated:{','.join(lost)}")


def rendered_differently(history: History) -> list[Key]:
    """Returns the objects that differ between two runs of ``helm template``, without hooks other than Secrets."""
    differing = objects_of(history.new.not_in(history.new_again))
    # The same keys in another order are the same object.
    same = objects_of(history.new_again.not_in(history.new))
    lasting = [obj for obj in differing if obj["kind"] == "Secret" or not hook_events(obj)]
    return [Key.of(obj) for obj in lasting if obj not in same]
