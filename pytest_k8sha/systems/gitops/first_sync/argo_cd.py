"""The order in which Argo CD syncs an Application, and the Applications of an ApplicationSet.

Sources: ``pkg/sync`` of gitops-engine, and ``controller/health.go`` and ``autoSync`` of Argo CD.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.systems.gitops.first_sync import packages
from pytest_k8sha.systems.gitops.first_sync.graph import Provider
from pytest_k8sha.systems.gitops.first_sync.model import (
    APPLICATION,
    SYNC_KINDS,
    definition_key,
    namespace_key,
)

if TYPE_CHECKING:
    from pytest_k8sha.systems.gitops.first_sync.graph import Step
    from pytest_k8sha.systems.gitops.first_sync.model import Key, Resource, Sync
    from pytest_k8sha.systems.gitops.first_sync.needs import SyncPlan

WAVE = "argocd.argoproj.io/sync-wave"
HOOK = "argocd.argoproj.io/hook"
DRY_RUN = "Argo CD applies nothing of an Application that has an unknown kind"

_SKIP_DRY_RUN = "SkipDryRunOnMissingResource=true"
_DEFAULT_RETRIES = 5
_PHASES = {"PreSync": -1, "Sync": 0, "PostSync": 1}
_HELM_PHASES = {"pre-install": -1, "pre-upgrade": -1, "post-install": 1, "post-upgrade": 1}
_HEALTH_CHECKS = (
    # A key of argocd-cm, its former key resource.customizations, and resourceHealthChecks of the operator.
    re.compile(r"resource\.customizations\.health\.(?:([a-z0-9.-]*)_)?([A-Z]\w+)"),
    re.compile(r"(?<=\s)(?:([a-z0-9.-]+)/)?([A-Z]\w+):\s+health\.lua"),
    re.compile(r"group: ([a-z0-9.-]+)\s+kind: (\w+)\s+check:"),
)

Position = tuple[int, int]
"""A phase and a wave."""


def health_checks_in(text: str) -> set[tuple[str, str]]:
    """Returns the kinds that have a custom health check in a text with settings of Argo CD."""
    if "resource.customizations" not in text and "resourceHealthChecks" not in text:
        return set()

    without_comments = re.sub(r"(?m)^ *#.*", "", text)
    return {kind for pattern in _HEALTH_CHECKS for kind in pattern.findall(without_comments)}


def retry_limit(sync: Sync) -> int | None:
    """Returns after how many retries an automated sync gives up. None if it never does, or is not automated."""
    automated = sync.setting("syncPolicy.automated")
    if automated is None or automated.get("enabled") is False:
        return None

    retry = sync.setting("syncPolicy.retry")
    limit = _DEFAULT_RETRIES if retry is None else int(retry.get("limit") or 0)
    return limit if limit >= 0 else None


def positions(sync: Sync) -> dict[Resource, Position]:
    """Returns when each resource is applied. It leaves out the hooks that a first sync does not run."""
    declared = {}
    for resource in sync.resources:
        phase = _phase(resource)
        has_wave = WAVE in annotations_of(resource.obj)
        if phase is not None:
            declared[resource] = (
                phase,
                resource.number(WAVE if has_wave else "helm.sh/hook-weight"),
            )

    # Argo CD moves a namespace or a CRD forward to the first resource that needs it.
    first_use: dict[Key, Position] = {}
    for resource, position in declared.items():
        for key in (namespace_key(resource.key.namespace), definition_key(*resource.kind)):
            first_use[key] = min(position, first_use.get(key, position))

    return {
        resource: min(position, first_use.get(resource.key, position))
        for resource, position in declared.items()
    }


def _phase(resource: Resource) -> int | None:
    for annotation, phases in ((HOOK, _PHASES), ("helm.sh/hook", _HELM_PHASES)):
        hooks = [hook for hook in resource.annotation(annotation) if hook != "crd-install"]
        if hooks:
            return min((phases[hook] for hook in hooks if hook in phases), default=None)
    return 0


def add_application(plan: SyncPlan, sync: Sync) -> None:
    """Adds the dry run and the waves of an Application. Within a wave, a failed resource does not stop the others."""
    start = plan.started[sync]
    project = str(sync.setting("project") or "default")
    if project != "default" and not plan.installation.is_root(sync):
        key = sync.referenced("argoproj.io", "AppProject", {"name": project})
        plan.require(start, key, sync.resource, sync.resource.doubt, cluster="")

    options = sync.setting("syncPolicy.syncOptions") or ()
    dry_run = plan.step(sync, start, rule=DRY_RUN)
    plan.ready[sync].after.append(dry_run)
    if "CreateNamespace=true" in options:
        plan.provide(namespace_key(sync.target_namespace), Provider(dry_run, sync.resource))

    waves = grouped((position, resource) for resource, position in positions(sync).items())
    if _SKIP_DRY_RUN not in options:
        _add_dry_run(plan, dry_run, [resource for wave in waves.values() for resource in wave])

    previous = dry_run
    for position in sorted({(0, 0), *waves}):
        ended = plan.step(sync, previous)
        for resource in waves.get(position, ()):
            _add_resource(plan, resource, previous, ended)

        if position == (0, 0):
            for package in sync.packages:
                applied = plan.step(sync, previous)
                checked = ended if _SKIP_DRY_RUN in options else dry_run
                healthy = packages.add(
                    plan, package, defined=dry_run, checked=checked, applied=applied
                )
                ended.after.append(healthy)
                plan.ready[sync].after.append(healthy)

        phase, wave = position
        awaited = "the PreSync hooks" if phase < 0 else f"wave {wave}"
        ended.rule = f"Argo CD waits for {awaited} of {sync.key}"
        previous = ended


def _add_dry_run(plan: SyncPlan, step: Step, resources: list[Resource]) -> None:
    """Requires the CRD of each resource, unless the Application has that CRD itself."""
    own = {resource.key for resource in resources}
    for resource in resources:
        definition = definition_key(*resource.kind)
        if not resource.is_custom or definition in own:
            continue
        if _SKIP_DRY_RUN in resource.annotation("argocd.argoproj.io/sync-options"):
            continue
        if any(packages.defines(package, definition) for package in step.sync.packages):
            continue

        doubt = f"{resource.key} was not read, and may have {_SKIP_DRY_RUN}"
        plan.require_definition(step, resource, doubt if resource.is_unread else "")


def _add_resource(plan: SyncPlan, resource: Resource, previous: Step, ended: Step) -> None:
    """Adds a resource to the wave between two steps, and to the health of its Application."""
    sync = ended.sync
    applied = plan.step(sync, previous)
    healthy = plan.add(resource, applied)
    ended.after.append(applied)

    # An Application has no health without a custom check. For other kinds, such a check usually ends the waiting.
    has_custom_check = resource.kind in plan.installation.health_checks
    if resource.kind in SYNC_KINDS:
        has_health = resource.kind == APPLICATION and has_custom_check
    else:
        has_health = bool(healthy.needs) and not has_custom_check
    if not has_health:
        return

    plan.wait_for(ended, resource)
    is_ignored = resource.annotation("argocd.argoproj.io/ignore-healthcheck") == ["true"]
    if is_ignored or resource.annotation(HOOK) or resource.annotation("helm.sh/hook"):
        return
    plan.wait_for(plan.ready[sync], resource)


def add_application_set(plan: SyncPlan, sync: Sync) -> None:
    """Adds the Applications of a set. They start together, whatever their waves, unless the set has a RollingSync."""
    previous = plan.started[sync]
    remaining = sync.resources
    is_rolling = sync.setting("strategy.type") == "RollingSync"
    selectors = sync.setting("strategy.rollingSync.steps") if is_rolling else None
    for number, selector in enumerate(selectors or (), start=1):
        ended = plan.step(sync, previous, rule=f"Argo CD waits for step {number} of {sync.key}")
        for resource in remaining:
            if selects(selector, labels_of(resource.obj)):
                plan.add(resource, previous)
                plan.wait_for(ended, resource)

        remaining = [resource for resource in remaining if resource not in plan.applied]
        previous = ended

    for resource in remaining:
        plan.add(resource, plan.started[sync])
