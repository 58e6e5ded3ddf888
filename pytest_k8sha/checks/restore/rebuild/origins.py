"""Says what would recreate an object in an empty cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import Enum, auto
from functools import cache, cached_property
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.restore.rebuild.configuration import Configuration
from pytest_k8sha.checks.restore.rebuild.support import (
    AppliedObjects,
    Declaration,
    GeneratedSecret,
    ObjectBackup,
    support_for,
)
from pytest_k8sha.clusters.kube.changes import reconciled_by
from pytest_k8sha.clusters.kube.listing.compressed_list import UidIndex
from pytest_k8sha.core.errors import NotEvaluated, RequestError
from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, group_of, labels_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.backups.objects import is_redacted

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects


INVISIBLE = "Terraform, pipelines and copies outside the cluster are not visible"
_INFRASTRUCTURE_CODE = re.compile(r"terraform|hashicorp|tofu|pulumi", re.IGNORECASE)
_CONTROLLER = re.compile(r"operator|controller|manager$|reflector|replicator|certgen|agent|^pilot-")
_NO_CREATOR = re.compile(r"kube-controller-manager|(argocd|kustomize|helm)-controller|keda.*")
"""Matches the field managers that write to the objects of others, or whose own objects have labels."""
_OTHER_GENERATOR = re.compile(
    r"(?!External|Sealed|Push)(\w+Secret|SecretProviderClass|OnePasswordItem|\w*User|\w*BucketClaim) (?P<namespace>.+)/"
)


class Answer(Enum):
    """Whether something visible would recreate an object."""

    YES = auto()
    NO = auto()
    UNKNOWN = auto()


class Origin(NamedTuple):
    """An answer, with its reason as a clause."""

    answer: Answer
    reason: str


class Origins:
    """What the systems of a cluster declare about a rebuild. ``unread`` has the error of each that cannot be read."""

    def __init__(self, objects: ClusterObjects) -> None:
        self.objects = objects
        self.configuration = objects.shared(Configuration)
        self._by_uid = cache(self._list_by_uid)
        self.unread: dict[str, Exception] = {}
        self._declarations: list[Declaration] = []
        for system, support in support_for({group for group, _ in objects.kinds}):
            try:
                self._declarations.extend(support.declarations(objects))
            except (RequestError, NotEvaluated) as error:
                self.unread[system.name] = error

        self.backups = self.declared(ObjectBackup)
        self.generated = {each.ref: each for each in self.declared(GeneratedSecret)}
        self.listing_sources = {each.source for each in self.declared(AppliedObjects)}
        self._removed = {name for each in self.declared(AppliedObjects) for name in each.removed}

    def declared[T](self, kind: type[T]) -> list[T]:
        return [each for each in self._declarations if isinstance(each, kind)]

    def source_of(self, obj: Object) -> str:
        """Names the GitOps source that applies an object; empty if there is none."""
        name = str(ObjectRef.of(obj))
        by_metadata = "" if name in self._removed else reconciled_by(obj)
        return by_metadata or self._applied.get(name, "")

    def applied_by(self, ref: ObjectRef) -> str:
        """As `source_of`, for a Secret or ConfigMap that the login may be unable to read."""
        obj = self.configuration.find(ref)
        return self.source_of(obj) if obj else self._applied.get(str(ref), "")

    def of(
        self,
        ref: ObjectRef,
        obj: Object | None,
        *,
        counts_backups: bool = True,
    ) -> Origin:
        """Returns what would recreate an object. ``obj`` is None if it cannot be read."""
        if is_redacted(ref):
            return Origin(Answer.UNKNOWN, "its name is redacted in this copy")

        declared = self._declared_origin(ref, obj, counts_backups=counts_backups)
        if declared.answer is Answer.YES:
            return declared

        if counts_backups:
            saved = self.in_backup(ref, labels_of(obj) if obj else None)
            if saved.answer is not Answer.NO:
                return saved
        return declared

    def of_workload(self, obj: Object) -> Origin:
        """As `of`, but an operator's workload returns only if its owner does."""
        ref = ObjectRef.of(obj)
        owner = owner_of(obj)
        if "spec" not in obj:
            return Origin(Answer.UNKNOWN, "it could not be read")
        if not owner or self.source_of(obj):
            return self.of(ref, obj)

        name = ObjectRef(owner["kind"], owner["name"], ref.namespace, owner["apiVersion"])
        found = None
        if str(name) not in self._applied:
            found = self._by_uid(group_of(owner), owner["kind"]).get(owner["uid"])
            if found is None:
                return Origin(Answer.UNKNOWN, f"its owner {name} could not be read")
            name = ObjectRef.of(found)

        origin = self.of(name, found)
        return Origin(origin.answer, f"it belongs to {name}: {origin.reason}")

    @cached_property
    def with_other_generators(self) -> set[str]:
        """The namespaces with applied objects that seem to generate Secrets, and that no system reads."""
        matches = map(_OTHER_GENERATOR.match, self._applied)
        return {match["namespace"] for match in matches if match}

    def in_backup(self, ref: ObjectRef, labels: Mapping[str, str] | None) -> Origin:
        """Returns whether a recent backup outside the cluster includes an object."""
        origin = Origin(Answer.NO, "no recent backup outside the cluster includes it")
        for backup in self.backups:
            holds = backup.holds(ref, labels)
            if holds:
                return Origin(Answer.YES, f"{backup.name} includes it")
            if holds is None:
                reason = (
                    f"it is not known whether {backup.name} includes it, and is outside the cluster"
                )
                origin = Origin(Answer.UNKNOWN, reason)
        return origin

    def _declared_origin(
        self, ref: ObjectRef, obj: Object | None, *, counts_backups: bool
    ) -> Origin:
        if ref in self.generated:
            generator = self.generated[ref].generator
            name = ObjectRef.of(generator)
            origin = self.of(name, generator, counts_backups=counts_backups)
            return Origin(origin.answer, f"it comes from {name}: {origin.reason}")

        source = self.source_of(obj) if obj else self._applied.get(str(ref))
        if source:
            return Origin(Answer.YES, f"{source} applies it")

        owner = owner_of(obj) if obj else None
        if owner:
            return Origin(Answer.YES, f"{owner['kind']} {owner['name']} owns it")

        writer = _automatic_writer(obj) if obj else ""
        if writer:
            return Origin(Answer.UNKNOWN, f"{writer} wrote it, and may do so again")

        reason = "no GitOps source or operator is known to create it"
        if self.unread:
            reason += f" (the objects of {', '.join(self.unread)} could not be read)"
        return Origin(Answer.NO, reason)

    def _list_by_uid(self, group: str, kind: str) -> UidIndex:
        try:
            return UidIndex(self.objects.compressed(group, kind))
        except RequestError, NotEvaluated:
            return UidIndex([])

    @cached_property
    def _applied(self) -> dict[str, str]:
        sources: dict[str, str] = {}
        for applied in self.declared(AppliedObjects):
            sources.update(dict.fromkeys(applied.objects, applied.source))
        return sources


def is_from_infrastructure_code(obj: Object) -> bool:
    """Whether a tool such as Terraform wrote an object."""
    return any(map(_INFRASTRUCTURE_CODE.search, _field_managers(obj)))


def _automatic_writer(obj: Object) -> str:
    """Names a program that may have created an object without becoming its owner; empty if there is none."""
    managers = _field_managers(obj)
    is_manual = not {"kubectl-create", "kubectl-client-side-apply", "helm"}.isdisjoint(managers)
    for manager in managers:
        if _INFRASTRUCTURE_CODE.search(manager):
            return manager
        if _CONTROLLER.search(manager) and not (is_manual or _NO_CREATOR.fullmatch(manager)):
            return manager

    if "helm.sh/hook" in annotations_of(obj):
        return "a Helm hook"
    if "addonmanager.kubernetes.io/mode" in labels_of(obj):
        return "the add-on manager"
    if "kubernetes.io/service-account.name" in annotations_of(obj):
        return "the token controller"
    return ""


def _field_managers(obj: Object) -> list[str]:
    entries = obj["metadata"].get("managedFields") or ()
    return sorted(entry.get("manager", "") for entry in entries if not entry.get("subresource"))
