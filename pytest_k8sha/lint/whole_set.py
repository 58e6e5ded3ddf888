"""The input of the lint rules, and their record of what they have checked."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.lint.api_versions import is_custom
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.lint.engine.finding import LintFinding, source_of
from pytest_k8sha.lint.relations import schema

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.engine.finding import Rule
    from pytest_k8sha.lint.for_systems.system_rules import LintRules
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.lint.sources.roots import Rendering
    from pytest_k8sha.lint.sources.skipped import Skipped


@dataclass(frozen=True)
class Inputs:
    """The objects of all inputs, including those that are not applied together, and the systems' rules for them."""

    by_kind: Mapping[tuple[str, str], list[Object]]
    rules: Sequence[LintRules]
    substituted: Collection[str]
    """The paths of the renderings in which Flux substitutes variables."""
    renderings: Mapping[str, Rendering]
    """The kustomization or chart that each manifest file is applied with, if it has one."""

    @cached_property
    def relations(self) -> list[schema.Declared]:
        return schema.declared_for(
            {group for (group, _), (obj, *_) in self.by_kind.items() if is_custom(obj)}
        )

    @cached_property
    def counts(self) -> Counter[tuple[schema.Kind, str]]:
        """How many objects have each kind and name."""
        return Counter(
            (kind, obj["metadata"].get("name"))
            for kind, objects in self.by_kind.items()
            for obj in objects
        )


class WholeSet:
    """The manifests that are deployed together. A rule with ``lint_rule(manifests=…)`` gets it.

    ``checked`` has the manifests that a rule was applied to, and ``fields_checked`` those that were compared with a
    schema. ``skipped`` has those with shell scripts, if no parser is installed. ``unknown`` has the rule,
    subject and reason for what could not be evaluated.
    """

    def __init__(self, applied: ManifestSet, inputs: Inputs) -> None:
        self.applied = applied
        self.inputs = inputs
        self.scope = Scope(
            applied.inventory.objects, lambda group, kind: inputs.by_kind.get((group, kind), [])
        )
        self.checked: list[Manifest] = []
        self.fields_checked: list[Manifest] = []
        self.skipped: list[Skipped] = []
        self.unknown: list[tuple[str, str, str]] = []
        self._manifests = {id(manifest.data): manifest for manifest in applied.manifests}

    def manifest_of(self, obj: Object) -> Manifest:
        return self._manifests[id(obj)]

    def note_checked(self, obj: Object) -> None:
        self.checked.append(self.manifest_of(obj))

    def note_unknown(self, rule: Rule, obj: Object, reason: str, container: str = "") -> None:
        self.unknown.append((rule.id, _subject(self.manifest_of(obj), container), reason))

    def place(self, mistake: Finding) -> LintFinding:
        """Places a rule's finding in its file. In a literal block, it gets the line within the text."""
        location = source_of(mistake)
        manifest = self.manifest_of(location.obj)
        self.checked.append(manifest)

        node = location.find(manifest.root)
        line, column = node.key_place
        if location.line is not None and node.style == "|":
            line = node.place[0] + 1 + location.line
            column = 1

        source = f" (from {manifest.source})" if manifest.source else ""
        message = f"{_subject(manifest, location.container)}: {mistake.seen}{source}"
        return LintFinding.of(
            mistake, manifest.path, (line, column), manifest.own_field(node.field), message
        )


def _subject(manifest: Manifest, container: str) -> str:
    if container:
        return f"{manifest.ref} container {container}"
    return str(manifest.ref)
