"""Compares the replicas in a chart with those that an autoscaler has set.

Each upgrade sends ``spec.replicas`` again, even if the workload's manifest stays the same. Helm 3 overwrites the live
value. Helm 4 uses server-side apply, which refuses to overwrite the value of another field manager.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.autoscalers import min_replicas, scale_target
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.whatif.change.effects import harmful
from pytest_k8sha.whatif.change.releases import Upgrade, release_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object

_OMIT_REPLICAS = (
    "leave spec.replicas out of the chart while an autoscaler is enabled. The upgrade that removes the field can "
    "scale the workload to 1 once, until the autoscaler acts"
)
_FORCE = "set the current number of replicas in the chart, or upgrade once with --force-conflicts"


def autoscalers(objects: Mapping[Key, Object]) -> dict[Key, Object]:
    """Returns the HorizontalPodAutoscalers by the workload that each scales."""
    result = {}
    for key, obj in objects.items():
        if key.kind != "HorizontalPodAutoscaler":
            continue

        target = scale_target(obj)
        if target.name:
            group = target.api_version.rpartition("/")[0] or "apps"
            workload = Key(group, target.kind, key.namespace, target.name)
            result[workload] = obj
    return result


def effects(
    upgrade: Upgrade, touched: Collection[Key], autoscaled: Collection[Key]
) -> Iterator[Finding]:
    """Yields the workloads whose replicas the upgrade resets, or at which it stops.

    ``touched`` has the objects that the change writes or deletes. ``autoscaled`` has the workloads that have an
    autoscaler after it.
    """
    upgraded = upgrade.releases_of(touched)
    existing_autoscalers = autoscalers(upgrade.live)

    for key, manifest in upgrade.desired.items():
        live = upgrade.live.get(key)
        declared = value_at(manifest, "spec.replicas")
        if not (live and isinstance(declared, int)):
            continue

        if release_of(live) not in upgraded:
            continue

        previous = value_at(upgrade.previous.get(key), "spec.replicas")
        current = value_at(live, "spec.replicas")
        if declared != current and _has_conflict(live):
            difference = (
                f"the chart sets spec.replicas to {declared}, but it was scaled to {current}"
            )
            text = f"Helm refuses the upgrade: {difference}"
            remedy = _OMIT_REPLICAS if key in autoscaled else _FORCE
            yield harmful(key, text, "replicas-conflict", remedy=remedy)
        elif key in autoscaled and key in existing_autoscalers:
            yield from _resets(live, existing_autoscalers[key], previous, declared)


def _resets(live: Object, autoscaler: Object, previous: object, declared: int) -> Iterator[Finding]:
    """Yields a finding if the chart undoes the work of the autoscaler."""
    current = value_at(live, "spec.replicas")
    if not current or not declared:  # an autoscaler is inactive at 0
        return

    # The autoscaler will have restored its minimum by the time of the upgrade.
    scaled = max(current, min_replicas(autoscaler))

    # At the previous value, the autoscaler has changed nothing, and the new value is deliberate.
    if scaled in (previous, declared):
        return

    key = Key.of(live)
    difference = f"the chart sets spec.replicas to {declared}, and its autoscaler to {scaled}"
    if declared < scaled:
        text = f"{difference}: Helm 3 scales it down, and server-side apply in Helm 4 refuses the upgrade"
        yield harmful(key, text, "replicas-reset", remedy=_OMIT_REPLICAS)
    elif not _managers(live):
        text = f"{difference}: server-side apply in Helm 4 refuses the upgrade"
        unless = "Helm 3 only adds pods, and a copy does not show which one is used"
        yield harmful(key, text, "replicas-conflict", unless=unless, remedy=_OMIT_REPLICAS)


def _has_conflict(live: Object) -> bool:
    """Whether Helm uses server-side apply for a workload, and another field manager has scaled it."""
    managers = _managers(live)
    operations = {entry.get("operation") for entry in managers if entry.get("manager") == "helm"}
    is_scaled = any(entry.get("subresource") == "scale" for entry in managers)
    return "Apply" in operations and is_scaled


def _managers(live: Object) -> list[Object]:
    return live["metadata"].get("managedFields") or []
