"""Finds what keeps the first sync of an installation from ending."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.systems.gitops.first_sync import argo_cd, flux, packages
from pytest_k8sha.systems.gitops.first_sync.graph import Provider, awaited
from pytest_k8sha.systems.gitops.first_sync.model import (
    APPLICATION,
    APPLICATION_SET,
    CRD,
    HELM_RELEASE,
    KUSTOMIZATION,
    definition_key,
    namespace_key,
)
from pytest_k8sha.systems.gitops.first_sync.needs import SyncPlan
from pytest_k8sha.systems.gitops.first_sync.problems import SyncProblem

if TYPE_CHECKING:
    from pytest_k8sha.systems.gitops.first_sync.graph import Deadlock, Need
    from pytest_k8sha.systems.gitops.first_sync.model import Installation, Sync

_TOOLS = {
    KUSTOMIZATION: flux.add_kustomization,
    HELM_RELEASE: flux.add_helm_release,
    APPLICATION: argo_cd.add_application,
    APPLICATION_SET: argo_cd.add_application_set,
}
_NAMESPACES = ("default", "kube-system", "kube-public", "kube-node-lease", "flux-system")
_PREREQUISITE_GROUPS = (
    "fluxcd.io",
    "fluxcd.controlplane.io",
    "cilium.io",
    "projectcalico.org",
    "tigera.io",
)
"""Flux and the network plugin run before the first sync, even if it later manages them."""
_PLATFORM_GROUPS = ("gateway.networking.k8s.io", "snapshot.storage.k8s.io")
"""Many distributions install these CRDs."""


def problems_of(installation: Installation, outside: Callable[[Need], str]) -> list[SyncProblem]:
    """Returns one problem for each sync, cause and provider.

    ``outside`` returns a sign that a need is met before the first sync, or an empty string. Raises one of `MALFORMED`.
    """
    plan = _plan(installation)
    problems = []
    for deadlock in plan.deadlocks():
        need = deadlock.need
        signs = (outside(each) for each in (need, *deadlock.through) if not each.is_order)
        sign = next(filter(None, signs), "")
        doubt = sign or next(filter(None, _doubts(plan, deadlock)), "")
        problems.append(SyncProblem(need, deadlock, doubt, may_be_bootstrapped=bool(sign)))

    blocked = {(problem.sync, problem.provider) for problem in problems}
    for need in _races(plan):
        problem = SyncProblem(need, None, need.doubt or need.providers[0].doubt)
        if (problem.sync, problem.provider) not in blocked and not outside(need):
            problems.append(problem)

    problems.sort(key=lambda problem: (problem.may_be_bootstrapped, bool(problem.doubt)))
    by_cause = grouped(((problem.sync, problem.code), problem) for problem in problems)
    for first, *others in by_cause.values():
        first.similar = [other.need for other in others]
    return [first for first, *_ in by_cause.values()]


def _plan(installation: Installation) -> SyncPlan:
    plan = SyncPlan(installation)
    _assume_bootstrap(plan)
    for sync in installation.syncs.values():
        plan.provide(sync.key, Provider(plan.ready[sync], sync.resource), cluster="")
        _TOOLS[sync.resource.kind](plan, sync)

    packages.add_definitions(plan)
    plan.add_webhooks()
    return plan


def _assume_bootstrap(plan: SyncPlan) -> None:
    """Records what must be there for the first sync to start at all."""
    installation = plan.installation
    for name in _NAMESPACES:
        plan.assume(namespace_key(name))
    for resource in installation.existing:
        plan.assume(resource.key)
    for _, resource in installation.resources():
        if resource.key.group.endswith(_PREREQUISITE_GROUPS):
            plan.assume(definition_key(*resource.kind))

    for sync in filter(installation.is_root, installation.syncs.values()):
        plan.assume(namespace_key(sync.key.namespace))
        source = flux.source_of(sync)
        if source:
            plan.assume(source)
            continue

        plan.assume(sync.referenced("argoproj.io", "AppProject", {"name": sync.setting("project")}))
        for kind in ("Application", "ApplicationSet", "AppProject"):
            plan.assume(definition_key("argoproj.io", kind))


def _doubts(plan: SyncPlan, deadlock: Deadlock) -> Iterator[str]:
    """Yields the reasons why a deadlock may not happen, among empty strings."""
    need = deadlock.need
    for each in (need, *deadlock.through):
        yield each.doubt
        yield min(provider.doubt for provider in each.providers)
    for step in deadlock.path:
        yield step.sync.resource.doubt

    if need.key.kind == CRD and need.key.group in _PLATFORM_GROUPS:
        yield "many distributions of Kubernetes install this CRD"
    if need.key.kind not in {CRD, "Namespace"}:
        return

    order = {each for each in plan.needs() if each.is_order}
    earlier = awaited(need.step, order)
    for package, defined in plan.packages.items():
        if not packages.may_have_anything(package) or package is need.user:
            continue

        is_parallel = "crd" in package.name and need.step not in awaited(defined, order)
        if defined in earlier or is_parallel:
            yield f"{package} was not read, and may have it too"


def _races(plan: SyncPlan) -> Iterator[Need]:
    """Yields the needs that an Application meets only if their provider is faster than its limited retries."""
    waves = {}
    for sync in plan.installation.syncs.values():
        if sync.resource.kind == APPLICATION:
            waves[sync] = {each.key: wave for each, wave in argo_cd.positions(sync).items()}

    def is_late(provider: Sync, user: Sync) -> bool:
        """Whether the waves of an Application that deploys both fail to put the provider first."""
        of_user = plan.installation.lineage(user)
        of_provider = plan.installation.lineage(provider)
        parent = next((sync for sync in of_user if sync in of_provider), None)
        if parent is None or parent not in waves or parent in {user, provider}:
            return False

        user_wave = waves[parent].get(of_user[of_user.index(parent) - 1].key, (0, 0))
        provider_wave = waves[parent].get(of_provider[of_provider.index(parent) - 1].key, (0, 0))
        if user_wave != provider_wave:
            return provider_wave > user_wave

        # Sharing a wave is an oversight only where the waves are what orders the Applications.
        is_ordered = APPLICATION in plan.installation.health_checks and user_wave != (0, 0)
        return (is_ordered and of_user[1] is parent) or argo_cd.retry_limit(user) == 0

    for need in plan.needs():
        user = need.step.sync
        if user not in waves or not need.providers or need.key.kind not in {CRD, "Namespace"}:
            continue

        gives_up = argo_cd.retry_limit(user) is not None
        if gives_up and all(is_late(provider.step.sync, user) for provider in need.providers):
            yield need
