"""Resolves the declared references. Another chart or an operator may create any object, so a target counts as missing
only if the manifests have a sign of a mistake, and even then the finding is a warning."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.lint.engine.finding import FieldPath
from pytest_k8sha.lint.relations.paths import Field, find
from pytest_k8sha.lint.relations.schema import Kind, Reference, kinds_in

if TYPE_CHECKING:
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.manifest import Manifest

_CLUSTER_SCOPED = re.compile(r"Cluster[A-Z].*|.+Class")
_COPIED = re.compile("reflect|replicat|sync")
"""Matches the annotations that ask a controller to copy an object to other namespaces."""
_FILLED_IN = re.compile("generat|inject|replicat")
"""Matches the annotations that ask a controller to fill in a ConfigMap or Secret."""


class Problem(NamedTuple):
    """A violated relation. A missing object is never certain: it may exist in the cluster, and not in the files."""

    code: str
    message: str
    remedy: str
    is_certain: bool = False


@dataclass(frozen=True, eq=False)
class Link:
    """One reference from ``source`` to the object with this ``kind``, ``namespace`` and ``name``.

    ``namespace`` is empty if it does not matter, or is chosen when the manifests are applied.
    """

    reference: Reference
    source: Manifest
    field: Field
    kind: Kind
    namespace: str
    name: str

    @classmethod
    def of(cls, reference: Reference, source: Manifest, field: Field) -> Link | None:
        """Returns the reference in a field; None if it is optional, a variable, or to a kind that is not declared."""
        siblings = field.siblings
        kind = _target_kind(reference, siblings)
        match = re.fullmatch(reference.form, field.value) if isinstance(field.value, str) else None
        if not match or not kind or siblings.get("optional"):
            return None

        written = match.groupdict().get("namespace") or siblings.get("namespace")
        namespace = str(written or _namespace(source))
        has_variable = "$" in namespace or "{" in namespace
        if reference.any_namespace or _CLUSTER_SCOPED.fullmatch(kind[1]) or has_variable:
            namespace = ""  # the target may be in any
        return cls(reference, source, field, kind, namespace, match["name"])

    @property
    def is_built_in(self) -> bool:
        """Whether the target exists without a manifest."""
        return any(fnmatchcase(self.name, pattern) for pattern in self.reference.built_in)

    @property
    def is_custom(self) -> bool:
        """Whether the target is a custom resource. Operators create many objects of Kubernetes' own kinds."""
        group, _ = self.kind
        return "." in group and not re.fullmatch(r"\w+(\.authorization)?\.k8s\.io", group)

    def reaches(self, target: Manifest) -> bool:
        """Whether an object is, or may be, in the namespace that the reference looks in."""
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
    """Looks up the targets of the references in one set of manifests.

    ``counts`` has how often all inputs, also those that are linted separately, define each kind and name.
    """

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
            yield from _missing_keys(link, targets[0], self.applied)
            yield from _not_admitted(link, targets[0])
        elif not targets and not has_conditions:
            yield from self._missing_target(link)

    def _missing_target(self, link: Link) -> Iterator[Problem]:
        """Reports a reference without a target, if the manifests have a sign that this is a mistake."""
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
        yield Problem(
            code, f"{message}; unless it is created elsewhere, {link.reference.effect}", remedy
        )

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
                is_in_reach = link.reaches(other) or _CLUSTER_SCOPED.fullmatch(other.kind)
                if is_in_reach and self._is_spare(other, link):
                    return "other-kind", f"only the {other.kind} {other.name}"

        for other in self._similar_to(link):
            if link.reaches(other) and self._is_spare(other, link):
                return "missing-target", f"only the similar name {other.name}"

        other_of_kind = self._other_of_kind(link) if link.reference.together else None
        if other_of_kind:
            return "missing-target", f"only others, such as {other_of_kind.name}"
        return None

    def _other_of_kind(self, link: Link) -> Manifest | None:
        """Returns an object of the target's kind and namespace, which shows that such objects are in the manifests."""
        if link.kind[1] == "Service" and not self.applied.shows_services(link.namespace):
            return None

        for other in self.of_kind[link.kind]:
            is_in_namespace = link.namespace in {"", other.namespace}
            if is_in_namespace and other is not link.source and "$" not in other.name:
                return other
        return None

    def _similar_to(self, link: Link) -> list[Manifest]:
        """Returns the objects with another spelling of the name, or with the prefix of a release or a hash added."""
        if link.kind not in self._similar:
            index = self._similar[link.kind] = defaultdict(list)
            for manifest in self.of_kind[link.kind]:
                # The name without its first word, and without the hash that kustomize appends. "=" marks these in
                # the index, because they must match exactly.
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
            if manifest.is_of_add_on:
                text = f"{manifest.data.get('spec')} {manifest.name if 'Secret' in manifest.kind else ''}"
                for token in re.findall(r"[\w-]+", text) + re.findall(r"[\w.-]+", text):
                    mentions[token].add(id(manifest))
        return mentions


def _unmet(link: Link, target: Manifest) -> Iterator[Problem]:
    """Yields the conditions of a reference (``requires``, ``member``, ``excludes``) that its target does not meet."""
    reference = link.reference
    name = f"{target.kind} {target.name}"
    source = link.source.data
    path = reference.requires or reference.excludes
    effect = reference.effect
    values = {str(match.value) for match in find(Field(target.data, FieldPath(target.data)), path)}
    if reference.excludes and values:
        yield Problem(
            "excluded-field", f"{name} sets {path}, so {effect}", f"remove {path} from {name}"
        )
    elif reference.requires and not (values or reference.member):
        yield Problem(
            "missing-field", f"{name} has no {path}, so {effect}", f"set {path} in {name}"
        )
    elif reference.member and values and "$" not in "".join(values):
        roots = Field(link.field.siblings, link.field.at), Field(source, FieldPath(source))
        members = {
            str(match.value) for root in roots for match in find(root, reference.member)
        } - values
        absent = ", ".join(sorted(member for member in members if "$" not in member))
        if absent:
            message = f"{name} has only {', '.join(sorted(values))}, not {absent}, so {effect}"
            yield Problem(
                "missing-member",
                message,
                f"use one of these, or add {absent} to {name}",
                is_certain=True,
            )


def _target_kind(reference: Reference, siblings: Mapping[str, Any]) -> Kind | None:
    """Returns the declared kind that the fields beside a name, such as ``kind`` and ``apiGroup``, agree with."""
    group_of_version = str(siblings.get("apiVersion")).rpartition("/")[0]
    group = siblings.get("group") or siblings.get("apiGroup") or group_of_version

    kinds = kinds_in(reference.to)
    if reference.to == "*":
        kinds = ((str(group), str(siblings.get("kind"))),)

    written = str(siblings.get("kind") or "").lower()  # Velero documents the kind configmap
    for kind_group, name in kinds:
        if written in {"", name.lower()} and group in ("", kind_group):
            return kind_group, name
    return None


def _missing_keys(link: Link, target: Manifest, applied: ManifestSet) -> Iterator[Problem]:
    """Reports the keys that a reference names and that its ConfigMap or Secret lacks."""
    if target.kind not in {"ConfigMap", "Secret"}:
        return

    keys: set[object] = set()
    for section in ("data", "stringData", "binaryData"):
        keys.update(target.data.get(section) or ())
    if not keys:
        return  # it is filled in later

    reference = Field(link.field.siblings, link.field.at)
    for key, _, _ in find(reference, "{key,items[].key,valuesKey}"):
        if isinstance(key, str) and key not in keys and "$" not in key:
            message = f"{target.kind} {target.name} has no key {key}, so {link.reference.effect}"
            is_certain = not _may_get_keys(link, applied) and not _is_unused_volume(link)
            yield Problem(
                "missing-key", message, "add the key, or correct the reference", is_certain
            )


def _may_get_keys(link: Link, applied: ManifestSet) -> bool:
    """Whether a controller or a Job may add keys to the ConfigMap or Secret that a reference names."""
    others = (manifest for manifest in applied.manifests if manifest.ref != link.source.ref)
    return any(_may_write(manifest, link.name) for manifest in others)


def _may_write(manifest: Manifest, name: str) -> bool:
    """Whether a manifest asks for, or allows, a change to the ConfigMap or Secret with this name."""
    if manifest.kind in {"ConfigMap", "Secret"}:
        asks_controller = any(_FILLED_IN.search(key) for key in annotations_of(manifest.data))
        is_token = manifest.data.get("type") == "kubernetes.io/service-account-token"
        return manifest.name == name and (asks_controller or is_token)

    if manifest.kind in {"Role", "ClusterRole"}:
        return any(_allows_change(rule, name) for rule in manifest.data.get("rules") or ())

    if not manifest.is_of_add_on:
        return False

    spec = manifest.root.get("spec")
    nodes = spec.walk() if spec else ()
    return manifest.name == name or any(
        node.value == name or name in node.entries for node in nodes
    )


def _allows_change(rule: Mapping[str, list[str]], name: str) -> bool:
    may_write = not {"update", "patch", "*"}.isdisjoint(rule.get("verbs") or ())
    return may_write and name in (rule.get("resourceNames") or ())


def _is_unused_volume(link: Link) -> bool:
    """Whether a reference is in a volume that no container mounts. The kubelet does not set up such a volume."""
    path = link.field.at.path
    if "volumes" not in path or "." in link.source.group:
        return False

    depth = path.index("volumes")
    pod: Any = value_at(link.source.data, ".".join(map(str, path[:depth])))
    volume = pod["volumes"][path[depth + 1]]
    mounts = find(Field(pod, link.field.at), "{containers,initContainers}[].volumeMounts[].name")
    return all(mount.value != volume.get("name") for mount in mounts)


def _not_admitted(link: Link, target: Manifest) -> Iterator[Problem]:
    """Reports a target in another namespace that does not list the namespace of the reference."""
    path = link.reference.admitted_by
    home = _namespace(link.source)
    if not path or not home or _namespace(target) in {"", home} or link.is_built_in:
        return

    for match in find(Field(target.data, FieldPath(target.data)), path):
        pattern = str(match.value)
        if fnmatchcase(home, pattern) or "/" in pattern or "$" in pattern:
            return

    name = f"{target.kind} {target.name}"
    message = f"{name} is in {target.namespace} and does not admit the namespace {home}, so {link.reference.effect}"
    admit = (
        f"add {home} to {path.removesuffix('[]')} of {name} and to the namespaces of its controller"
    )
    yield Problem(
        "namespace-not-admitted", message, f"move this object to {target.namespace}, or {admit}"
    )
