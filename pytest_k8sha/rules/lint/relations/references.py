"""Resolves the declared references. Another chart or an operator may create any object, so a target counts as missing
only if the manifests have a sign of a mistake, and even then the finding is a warning."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import value_at
from pytest_k8sha.rules.lint.engine.finding import FieldPath
from pytest_k8sha.rules.lint.relations.paths import Field, find
from pytest_k8sha.rules.lint.relations.schema import Kind, Reference, kinds_in

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet
    from pytest_k8sha.rules.lint.objects import Manifest

_CLUSTER_SCOPED = re.compile(r"Cluster[A-Z].*|.+Class")
_COPIED = re.compile("reflect|replicat|sync")
"""Matches the annotations that ask a controller to copy an object to other namespaces."""

Problem = tuple[str, str, str]
"""A cause code, a message and a remedy."""


@dataclass(frozen=True, eq=False)
class Link:
    """One reference. ``namespace`` is empty if it does not matter, or is chosen when the manifests are applied."""

    reference: Reference
    source: Manifest
    field: Field
    kind: Kind
    namespace: str
    name: str

    @classmethod
    def of(cls, reference: Reference, source: Manifest, field: Field) -> Link | None:
        """Returns None for an optional reference, a variable, and a kind that the declaration does not have."""
        beside = field.siblings
        kinds = kinds_in(reference.to)
        match = re.fullmatch(reference.form, field.value) if isinstance(field.value, str) else None
        group = (
            beside.get("group")
            or beside.get("apiGroup")
            or str(beside.get("apiVersion")).rpartition("/")[0]
        )
        if reference.to == "*":
            kinds = ((str(group), str(beside.get("kind"))),)

        named = str(beside.get("kind") or "").lower()  # Velero documents the kind configmap
        kind = next((k for k in kinds if named in {"", k[1].lower()} and group in ("", k[0])), None)
        if not match or not kind or beside.get("optional"):
            return None

        namespace = str(
            match.groupdict().get("namespace") or beside.get("namespace") or _namespace(source)
        )
        is_free = (
            reference.any_namespace
            or _CLUSTER_SCOPED.fullmatch(kind[1])
            or {"$", "{"} & {*namespace}
        )
        return cls(reference, source, field, kind, "" if is_free else namespace, match["name"])

    @property
    def is_built_in(self) -> bool:
        return any(fnmatchcase(self.name, pattern) for pattern in self.reference.built_in)

    @property
    def is_custom(self) -> bool:
        """Whether the target is a custom resource. Operators create many objects of Kubernetes' own kinds."""
        return "." in self.kind[0] and not re.fullmatch(
            r"\w+(\.authorization)?\.k8s\.io", self.kind[0]
        )

    def reaches(self, target: Manifest) -> bool:
        return not self.namespace or _namespace(target) in {"", self.namespace}


def _namespace(manifest: Manifest) -> str:
    """Returns the namespace that the file gives, if any."""
    if manifest.node("metadata.namespace")[1] and "$" not in manifest.namespace:
        return manifest.namespace
    return ""


def _spellings(name: str) -> set[str]:
    """Returns variants of a name, by which similar names are found. Two names share one if they differ in separators,
    or in one letter of a word that has at least four."""
    variants = [name]
    for word in re.finditer("[a-zA-Z]{4,}", name):
        for index in range(*word.span()):
            variants.append(name[:index] + name[index + 1 :])
    return {re.sub("[-_.]", "", variant).lower() for variant in variants}


class Resolver:
    """``counts`` has how often all inputs, also those that are linted separately, define each kind and name."""

    def __init__(
        self, applied: ManifestSet, links: Sequence[Link], counts: Mapping[tuple[Kind, str], int]
    ) -> None:
        self.applied = applied
        self.counts = counts
        self.named: dict[tuple[Kind, str], list[Manifest]] = defaultdict(list)
        self.of_kind: dict[Kind, list[Manifest]] = defaultdict(list)
        self.links: dict[tuple[Kind, str], list[Link]] = defaultdict(list)
        self._similar: dict[Kind, dict[str, list[Manifest]]] = {}
        aliases = {link.kind: link.reference.alias for link in links if link.reference.alias}
        for manifest in applied.manifests:
            kind = manifest.group, manifest.kind
            self.of_kind[kind].append(manifest)
            for name in {
                manifest.name,
                str(value_at(manifest.data, aliases.get(kind, "")) or manifest.name),
            }:
                self.named[kind, name].append(manifest)

        for link in links:
            self.links[link.kind, link.name].append(link)

    def targets(self, link: Link) -> list[Manifest]:
        return [target for target in self.named[link.kind, link.name] if link.reaches(target)]

    def problems(self, link: Link) -> Iterator[Problem]:
        """Yields what is wrong with a reference, as far as the manifests show it."""
        key = (link.kind, link.name)
        if self.counts.get(key, 0) > len(self.named[key]):
            return  # its target may be in a file that is linted separately

        targets = self.targets(link)
        has_conditions = link.reference.requires or link.reference.excludes
        if len(targets) == 1 and has_conditions:
            yield from _unmet(link, targets[0])
        elif len(targets) == 1:
            yield from _misuses(link, targets[0])
        elif not targets and not has_conditions:
            yield from self._missing_target(link)

    def _missing_target(self, link: Link) -> Iterator[Problem]:
        if not self.applied.complete or link.is_built_in:
            return
        sign = self._sign(link)
        if sign is None:
            return

        code, instead = sign
        _, kind = link.kind
        where = f" in {link.namespace}" if link.namespace else ""
        message = f"it refers to {kind} {link.name}{where}, but the manifests have {instead}"
        remedy = f"correct the reference, or create the {kind}{where}"
        yield code, f"{message}; unless it is created elsewhere, {link.reference.effect}", remedy

    def _sign(self, link: Link) -> tuple[str, str] | None:
        """Returns the cause code of a missing target, and what the manifests have instead."""
        sources = {id(other.source) for other in self.links[link.kind, link.name]}
        if not link.is_custom and not self._mentions.get(link.name, set()) <= sources:
            return None  # a custom resource may create it

        for other in self.named[link.kind, link.name]:
            if self._is_spare(other, link):
                return "other-namespace", f"it only in {other.namespace}"

        for kind in kinds_in(f"{link.reference.to} {link.reference.confused_with}"):
            for other in self.named[kind, link.name]:
                if (
                    link.reaches(other) or _CLUSTER_SCOPED.fullmatch(other.kind)
                ) and self._is_spare(other, link):
                    return "other-kind", f"only the {other.kind} {other.name}"

        for other in self._similar_to(link):
            if link.reaches(other) and self._is_spare(other, link):
                return "missing-target", f"only the similar name {other.name}"

        if link.reference.together and (
            link.kind[1] != "Service" or self.applied.shows_services(link.namespace)
        ):
            peers = (
                m for m in self.of_kind[link.kind] if m is not link.source and "$" not in m.name
            )
            peer = next((m for m in peers if link.namespace in {"", m.namespace}), None)
            if peer:
                return "missing-target", f"only others, such as {peer.name}"
        return None

    def _similar_to(self, link: Link) -> list[Manifest]:
        """Returns the objects with another spelling of the name, or with the prefix of a release or a hash added."""
        if link.kind not in self._similar:
            index = self._similar[link.kind] = defaultdict(list)
            for manifest in self.of_kind[link.kind]:
                shorter = {
                    manifest.name.partition("-")[2],
                    re.sub(r"-[2-9b-df-hkmt]{10}$", "", manifest.name),
                }
                for spelling in _spellings(manifest.name) | {f"={name}" for name in shorter}:
                    index[spelling].append(manifest)

        spellings = [*sorted(_spellings(link.name)), *([] if link.is_custom else [f"={link.name}"])]
        return [
            other
            for text in spellings
            for other in self._similar[link.kind][text]
            if other.name != link.name
        ]

    def _is_spare(self, other: Manifest, link: Link) -> bool:
        """Whether the reference may have been meant for an object. One of Kubernetes' own kinds must be unused."""
        if link.is_custom or other is link.source:
            return other is not link.source

        users = [
            user
            for user in self.links[(other.group, other.kind), other.name]
            if user.reaches(other)
        ]
        # A pod uses a service account, but does not bind it.
        is_binding = link.source.kind.endswith("Binding")
        is_used = any(user.source.kind.endswith("Binding") == is_binding for user in users)
        is_mentioned = self._mentions.get(other.name, set()) - {id(link.source)}
        is_copied = _COPIED.search(str(other.data["metadata"].get("annotations")))
        return not (is_used or is_copied or (is_mentioned and other.kind != "Service"))

    @cached_property
    def _mentions(self) -> dict[str, set[int]]:
        """The custom resources that contain each word."""
        mentions = defaultdict(set)
        for manifest in self.applied.manifests:
            if "." in manifest.group and not manifest.group.endswith(".k8s.io"):
                text = f"{manifest.data.get('spec')} {manifest.name if 'Secret' in manifest.kind else ''}"
                for token in re.findall(r"[\w-]+", text) + re.findall(r"[\w.-]+", text):
                    mentions[token].add(id(manifest))
        return mentions


def _unmet(link: Link, target: Manifest) -> Iterator[Problem]:
    reference = link.reference
    name = f"{target.kind} {target.name}"
    source = link.source.data
    path = reference.requires or reference.excludes
    effect = reference.effect
    values = {str(match.value) for match in find(Field(target.data, FieldPath(target.data)), path)}
    if reference.excludes and values:
        yield "excluded-field", f"{name} sets {path}, so {effect}", f"remove {path} from {name}"
    elif reference.requires and not (values or reference.member):
        yield "missing-field", f"{name} has no {path}, so {effect}", f"set {path} in {name}"
    elif reference.member and values and "$" not in "".join(values):
        roots = Field(link.field.siblings, link.field.at), Field(source, FieldPath(source))
        members = {
            str(match.value) for root in roots for match in find(root, reference.member)
        } - values
        absent = ", ".join(sorted(member for member in members if "$" not in member))
        if absent:
            message = f"{name} has only {', '.join(sorted(values))}, not {absent}, so {effect}"
            yield "missing-member", message, f"use one of these, or add {absent} to {name}"


def _misuses(link: Link, target: Manifest) -> Iterator[Problem]:
    """A ConfigMap or Secret without data is filled in later."""
    name = f"{target.kind} {target.name}"
    effect = link.reference.effect
    path = link.reference.admitted_by
    if target.kind in {"ConfigMap", "Secret"}:
        keys = {
            key
            for section in ("data", "stringData", "binaryData")
            for key in target.data.get(section) or ()
        }
        for key, _, _ in find(
            Field(link.field.siblings, link.field.at), "{key,items[].key,valuesKey}"
        ):
            if keys and isinstance(key, str) and key not in keys and "$" not in key:
                yield (
                    "missing-key",
                    f"{name} has no key {key}, so {effect}",
                    "add the key, or correct the reference",
                )

    home = _namespace(link.source)
    if path and home and _namespace(target) not in {"", home} and not link.is_built_in:
        patterns = [
            str(match.value) for match in find(Field(target.data, FieldPath(target.data)), path)
        ]
        if not any(fnmatchcase(home, pattern) or {"/", "$"} & {*pattern} for pattern in patterns):
            message = f"{name} is in {target.namespace} and does not admit the namespace {home}, so {effect}"
            admit = f"add {home} to {path.removesuffix('[]')} of {name} and to the namespaces of its controller"
            remedy = f"move this object to {target.namespace}, or {admit}"
            yield "namespace-not-admitted", message, remedy
