"""A problem of a first sync, with its cause code, message and remedy."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import listed
from pytest_k8sha.systems.gitops.first_sync import argo_cd
from pytest_k8sha.systems.gitops.first_sync.model import (
    APPLICATION,
    CRD,
    HELM_RELEASE,
    KUSTOMIZATION,
    RemotePackage,
    Resource,
)
from pytest_k8sha.systems.gitops.first_sync.needs import CONSUMER, WEBHOOK

if TYPE_CHECKING:
    from pytest_k8sha.systems.gitops.first_sync.graph import Deadlock, Need
    from pytest_k8sha.systems.gitops.first_sync.model import Sync

RACE = "retries-may-run-out"
DEPENDENCY_CYCLE = "dependency-cycle"

_CAUSES = {
    CRD: "crd-too-late",
    "Namespace": "namespace-too-late",
    WEBHOOK: "webhook-too-early",
    CONSUMER: "claim-too-early",
}
_KEEP = {
    KUSTOMIZATION: "kustomize.toolkit.fluxcd.io/prune: disabled",
    HELM_RELEASE: "helm.sh/resource-policy: keep",
    APPLICATION: "argocd.argoproj.io/sync-options: Prune=false",
}


@dataclass
class SyncProblem:
    """A need that is never met, or, without a ``deadlock``, perhaps only after the last retry."""

    need: Need
    deadlock: Deadlock | None
    doubt: str = ""
    may_be_bootstrapped: bool = False
    is_awaited: bool = False
    """Whether the provider starts only once this Application is healthy, which it may be without the need."""
    similar: list[Need] = field(default_factory=list)
    """The other needs that have the same cause."""

    @property
    def sync(self) -> Sync:
        return self.need.step.sync

    @property
    def provider(self) -> Sync:
        return self.need.providers[0].step.sync

    @property
    def is_certain(self) -> bool:
        return self.deadlock is not None and not self.doubt

    @property
    def cause(self) -> str:
        if self.deadlock is None:
            return _CAUSES[self.need.key.kind] if self.is_awaited else RACE
        if not self.need.is_order:
            return _CAUSES.get(self.need.key.kind, "object-too-late")

        # Each sync of a cycle of dependsOn contributes one need.
        needs = (self.need, *self.deadlock.through)
        dependents = {need.step.sync for need in needs if need.key in need.step.sync.dependencies}
        is_plain = dependents == {step.sync for step in self.deadlock.path}
        return DEPENDENCY_CYCLE if is_plain else "waits-for-itself"

    @property
    def code(self) -> str:
        return f"{self.cause}:{self.provider.key.name}"

    @property
    def message(self) -> str:
        """Describes it, with the sync as the subject."""
        need = self.need
        user = "it" if need.user is self.sync.resource else _name(need.user)
        verb = "waits for" if need.is_order else "needs"
        outcome = "cannot end" if self.is_certain else "may not end"
        sentences = [
            f"its first sync on an empty cluster {outcome}: {user} {verb} {need.key}{self._origin}"
        ]
        sentences += self._reasons()

        others = [name for name in self._users if name != _name(need.user)]
        if others:
            sentences.append(f"The same holds for {listed(others, 3)}")
        if self.doubt:
            sentences.append(f"This is not certain: {self.doubt}")
        return ". ".join(sentences)

    @property
    def _users(self) -> list[str]:
        return list(dict.fromkeys(_name(need.user) for need in (self.need, *self.similar)))

    @property
    def _origin(self) -> str:
        origin = self.need.providers[0].origin
        if self.provider.key == self.need.key:
            return ""
        if isinstance(origin, Resource) and origin.key not in {self.need.key, self.provider.key}:
            return f", which comes from {origin.key} in {self.provider.key}"
        if self.provider is self.sync:
            return f", which the {self.sync.key.kind} itself creates only afterwards"
        return f", which comes from {self.provider.key}"

    def _reasons(self) -> list[str]:
        if self.is_awaited:
            return [
                "That is in a later wave, which starts only once this Application is healthy",
                "Whether it is healthy while its sync fails depends on the version of Argo CD and on its health check",
            ]
        if self.deadlock is None:
            retries = argo_cd.retry_limit(self.sync)
            return [f"That is not in an earlier wave, and Argo CD gives up after {retries} retries"]

        reasons = []
        path = self.deadlock.path
        syncs = [str(key) for key in dict.fromkeys(step.sync.key for step in path)]
        if len(syncs) > 1:
            reasons.append(f"{syncs[0]} waits for {', which waits for '.join(syncs[1:])}")
        for need in self.deadlock.through:
            if not need.is_order:
                reasons.append(f"In turn, {_name(need.user)} needs {need.key}")

        # The rule nearest to the need is the one at which the sync stops.
        rules = [step.rule for step in path[1:] if step.rule]
        return reasons + rules[-1:]

    @property
    def remedy(self) -> str:
        need = self.need
        if self.deadlock is None and not self.is_awaited:
            return f"put it in a later sync wave than {self.provider.key}, or set spec.syncPolicy.retry.limit to -1"
        if self.may_be_bootstrapped:
            return f"confirm that the procedure for a new cluster creates {need.key} before the first sync"
        if self.cause == DEPENDENCY_CYCLE:
            return "remove one dependency of the cycle, but keep those that bring something needed, such as a CRD"
        if need.is_order:
            return f"remove {need.key} from its dependsOn or healthChecks, or keep that object from waiting for it"
        if need.key.kind == WEBHOOK:
            return "apply the webhook configuration after its server, or exclude the server's namespace from it"
        if need.key.kind == CONSUMER:
            return "apply the claim together with its workload: its StorageClass binds it only once a pod uses it"
        return f"{self._reordering()}. If a script or Terraform creates {need.key} first, accept this finding"

    def _reordering(self) -> str:
        """Says how to change the order, without letting the running cluster prune what is moved."""
        need = self.need
        kind = self.sync.resource.kind
        users = listed(self._users, 3)
        origin = _name(need.providers[0].origin)
        if self.provider is self.sync and self.deadlock and self.deadlock.through:
            return f"create {need.key} from something that does not need {users}"
        if kind == HELM_RELEASE and self.provider is self.sync and need.key.kind != CRD:
            return f"have the chart create {origin} before {users}, or run the hook after the installation"
        if kind == APPLICATION and self.provider is self.sync:
            if self._is_presync_hook():
                # No phase is earlier. As a hook, what it needs would be deleted and created again by each sync.
                return (
                    f"make {users} a Sync hook in a later sync wave than {origin}, "
                    "and put what must wait for the hook in a still later wave"
                )
            return f"put {origin} in an earlier phase or sync wave than {users}"

        if kind == APPLICATION and self.deadlock and self._deploys_provider(self.deadlock):
            option = (
                " and the sync option SkipDryRunOnMissingResource=true"
                if need.key.kind == CRD
                else ""
            )
            return f"give {users} a later sync wave than {self.provider.key}{option}"
        if kind == APPLICATION:
            return f"sync {self.provider.key} before it, for example in an earlier wave"

        if isinstance(need.user, RemotePackage):
            return f"install {self.provider.key} before it, or turn off what needs {need.key} in its values"
        if need.key.kind == CRD:
            move = (
                f"move {users} to a new Kustomization that depends on the one that brings the CRD"
            )
        elif (
            need.key.kind == "Namespace" and self.deadlock and self._deploys_provider(self.deadlock)
        ):
            # A new Kustomization with the namespace would fail in the same dry run.
            move = f"move {users} to a new Kustomization that depends on the one that brings {need.key}"
        else:
            move = (
                f"create {need.key} in a new Kustomization that does not wait for {self.sync.key}"
            )
            kind = self.provider.resource.kind

        annotation = _KEEP.get(kind, _KEEP[APPLICATION])
        return f"{move}. First deploy what you move with the annotation {annotation}, or the running cluster deletes it"

    def _is_presync_hook(self) -> bool:
        """Whether a PreSync hook needs an object that is no hook."""
        user = self.need.user
        origin = self.need.providers[0].origin
        phases: dict[object, int] = {
            resource: phase for resource, (phase, _) in argo_cd.positions(self.sync).items()
        }
        return phases.get(user, 0) < 0 and phases.get(origin, 0) == 0

    def _deploys_provider(self, deadlock: Deadlock) -> bool:
        children = {resource.key for resource in self.sync.resources} - {self.sync.key}
        return any(step.sync.key in children for step in deadlock.path)


def _name(origin: Resource | RemotePackage) -> str:
    return str(origin.key if isinstance(origin, Resource) else origin)
