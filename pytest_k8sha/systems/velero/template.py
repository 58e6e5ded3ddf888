"""Computes what a backup template includes. A template is the ``spec`` of a Backup, or the ``template`` of a
Schedule."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.extension import is_being_deleted, labels_of, selects

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.extension import Kind, Object
    from pytest_k8sha.systems.velero.policies import Policy, VolumeRule

CLAIMS = "persistentvolumeclaims"
LEFT_OUT = "velero.io/exclude-from-backup"
"""The label that excludes an object from every backup."""
NEEDS_PATTERNS = "includes the namespace only by a pattern, which needs Velero 1.18"
UNKNOWN_VERSION = "the image of the server does not show its version"


def includes(template: Mapping[str, Any], namespace: str) -> bool:
    """Whether the template includes a namespace. Velero accepts glob patterns, but see `needs_pattern`."""
    return _is_included(
        namespace, template.get("includedNamespaces"), template.get("excludedNamespaces")
    )


def namespace_patterns(template: Mapping[str, Any]) -> list[str]:
    """Returns the entries of ``includedNamespaces`` that Velero takes as names before version 1.18.

    A single ``*``, and the patterns of ``excludedNamespaces``, work in every version.
    """
    included = template.get("includedNamespaces") or []
    if "*" in included:
        return []
    return [entry for entry in included if any(symbol in entry for symbol in "*?[")]


def needs_pattern(template: Mapping[str, Any], namespace: str) -> bool:
    """Whether only one of the `namespace_patterns` includes a namespace."""
    if not namespace_patterns(template) or namespace in template["includedNamespaces"]:
        return False
    return includes(template, namespace)


def _is_included(name: str, included: list[str] | None, excluded: list[str] | None) -> bool:
    is_listed = any(fnmatchcase(name, pattern) for pattern in included or ["*"])
    return is_listed and not any(fnmatchcase(name, pattern) for pattern in excluded or [])


@dataclass(frozen=True)
class Choice:
    """The objects that a template selects within its namespaces, by resource (such as ``deployments.apps``) and by
    label. Also holds the volume rules of its resource policy."""

    included: list[str]
    excluded: list[str]
    selectors: list[Mapping[str, Any]]
    volumes: Sequence[VolumeRule] = ()

    @classmethod
    def of(cls, template: Mapping[str, Any], kinds: Iterable[Kind] = ()) -> Self:
        """Parses a template. ``kinds`` are the cluster's kinds, which resolve short names such as ``deploy``."""

        def resources_of(prefix: str) -> list[str]:
            resource_lists = (
                template.get(f"{prefix}{scope}Resources") or [] for scope in ("", "NamespaceScoped")
            )
            return [_resource(resource, kinds) for some in resource_lists for resource in some]

        selectors = [template.get("labelSelector"), *(template.get("orLabelSelectors") or [])]
        non_null = [selector for selector in selectors if selector is not None]
        return cls(resources_of("included"), resources_of("excluded"), non_null)

    def under(self, policy: Policy, kinds: Iterable[Kind] = ()) -> Self:
        """Returns the selection with a resource policy applied. The template's own settings take precedence."""
        added = Choice.of(policy.resources, kinds)
        explicit = [*self.included, *self.excluded]

        def is_undecided(resource: str) -> bool:
            return not any(fnmatchcase(resource, pattern) for pattern in explicit)

        included = self.included + [name for name in added.included if is_undecided(name)]
        excluded = self.excluded + [name for name in added.excluded if is_undecided(name)]
        return replace(self, included=included, excluded=excluded, volumes=policy.volumes)

    @property
    def is_all(self) -> bool:
        """Whether the template excludes nothing."""
        return not (self.included or self.excluded or self.selectors or self.volumes)

    def takes(self, resource: str, labels: Mapping[str, str]) -> bool:
        """Whether backups include an object of this resource with these labels. An empty ``resource`` stands for any
        resource that the template does not list."""
        chosen = not self.selectors or any(selects(selector, labels) for selector in self.selectors)
        return chosen and self.takes_resource(resource)

    def takes_resource(self, resource: str) -> bool:
        """Whether backups include objects of this resource, given the right labels."""
        return _is_included(resource, self.included, self.excluded)

    def takes_claim(self, claim: Object, pods: Iterable[Mapping[str, Any]]) -> bool:
        """Whether backups include a claim, by its own labels or by those of a pod that mounts it."""
        return self.takes(CLAIMS, labels_of(claim)) or self.brings(ObjectRef.of(claim), pods)

    def brings(self, claim: Key | ObjectRef, pods: Iterable[Mapping[str, Any]]) -> bool:
        """Whether backups include a claim regardless of its labels. Velero includes the claims that an included pod
        mounts."""
        if not self.takes_resource(CLAIMS):
            return False

        for pod in pods:
            if not _mounts(pod, claim):
                continue
            labels = labels_of(pod)
            if labels.get(LEFT_OUT) != "true" and self.takes("pods", labels):
                return True
        return False

    def action(self, claim: Mapping[str, Any], volume: Mapping[str, Any]) -> str:
        """Returns the resource policy's action for the data of a claim, such as ``skip``. Empty if no rule matches."""
        return next(
            (rule.action.type for rule in self.volumes if rule.conditions.fit(claim, volume)), ""
        )


def _mounts(pod: Mapping[str, Any], claim: Key | ObjectRef) -> bool:
    """Whether a long-running pod uses the claim. A completed pod may be gone by the next backup."""
    if is_being_deleted(pod) or is_terminated(pod):
        return False
    mounted = claim_names(pod.get("spec") or {})
    return pod["metadata"]["namespace"] == claim.namespace and claim.name in mounted


def _resource(resource: str, kinds: Iterable[Kind]) -> str:
    """Resolves a resource name in a template to the first matching resource of the cluster, with its group."""
    name, _, group = resource.lower().partition(".")
    matching = (
        k
        for k in kinds
        if name in {k.plural, k.kind.lower(), *k.short} and k.group.startswith(group)
    )
    return next((kind.qualified for kind in matching), resource)
