"""Applies the lint rules to a set of manifests, and gives each finding its file and line.

The declaration of a rule says what it is called with: each container, each object of a kind, or a configuration file.
See `declarations`. The rules that get the whole set are listed here.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.lint.api_versions import class_of
from pytest_k8sha.lint.containers import (
    backups,
    container_spec,
    health_checks,
    kubectl,
    memory,
    probe_ports,
    scripts,
    servers,
)
from pytest_k8sha.lint.containers.pods import Container, Pod, Scope
from pytest_k8sha.lint.engine.finding import LintFinding, Rule, source_of
from pytest_k8sha.lint.for_systems import text_files
from pytest_k8sha.lint.for_systems.config_files import lint_config_map
from pytest_k8sha.lint.for_systems.mistakes import IGNORED
from pytest_k8sha.lint.for_systems.system_rules import LintRules, catalogue
from pytest_k8sha.lint.manifest_rules import (
    cluster_wide_policies,
    duplicates,
    new_pods,
    version_labels,
)
from pytest_k8sha.lint.relations import evaluation, schema
from pytest_k8sha.lint.tenants import definitions, limits, peers, roles
from pytest_k8sha.lint.whole_set import WholeSet
from pytest_k8sha.models.scripts import shell_syntax

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.declarations import ObjectRule
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.manifest import Manifest

_CONTAINER_MODULES = (
    scripts,
    backups,
    kubectl,
    servers,
    health_checks,
    container_spec,
    probe_ports,
    memory,
)
BUILT_IN = LintRules.of(
    *_CONTAINER_MODULES,
    limits,
    peers,
    roles,
    definitions,
    cluster_wide_policies,
    version_labels,
    new_pods,
    duplicates,
)
CONTAINER_RULES = BUILT_IN.containers

_SET_RULES = (
    limits.refused_pods,
    peers.service_ports,
    peers.separate_selectors,
    scripts.replaced_variables,
    new_pods.rejected_by_kubelet,
    new_pods.invalid_images,
    new_pods.denied_by_policies,
    duplicates.defined_twice,
)
"""The rules that compare several objects. Each is called once, with the `WholeSet`."""


@dataclass(frozen=True)
class Inputs:
    """The objects of all inputs, including those that are not applied together, and the systems' rules for them."""

    by_kind: Mapping[tuple[str, str], list[Object]]
    rules: Sequence[LintRules]
    # The paths of the renderings in which Flux substitutes variables.
    substituted: Collection[str] = ()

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


def is_custom(obj: Object) -> bool:
    """Whether an object is a custom resource, and not one of Kubernetes' own kinds."""
    return "." in obj["apiVersion"] and not class_of(obj["apiVersion"], obj["kind"])


@dataclass
class RuleResults:
    """What the rules found in one set.

    ``checked`` has the manifests that a rule was applied to, and ``unknown`` the rule, subject and reason for what
    could not be evaluated. ``without_parser`` has the manifests with shell scripts, if no parser is installed."""

    findings: list[LintFinding] = field(default_factory=list)
    checked: list[Manifest] = field(default_factory=list)
    unknown: list[tuple[str, str, str]] = field(default_factory=list)
    without_parser: list[Manifest] = field(default_factory=list)


def mistakes_of(pod: Pod) -> Iterator[Finding]:
    """Yields the findings of the rules for containers, for each container of a pod template."""
    rules = (*CONTAINER_RULES, *catalogue().containers)
    for container in pod.containers:
        for rule in rules:
            yield from rule(container)


def _has_shell_script(pod: Pod) -> bool:
    return any(script.shell for container in pod.containers for script in container.scripts)


def run(applied: ManifestSet, inputs: Inputs) -> RuleResults:
    """Applies every rule to one set of manifests."""
    return _Run(applied, inputs).run()


class _Run:
    """Collects what the rules yield for one set. A rule reports a field of an object, and knows no file or line."""

    def __init__(self, applied: ManifestSet, inputs: Inputs) -> None:
        self._applied = applied
        self._inputs = inputs
        self._scope = Scope(
            applied.inventory.objects, lambda group, kind: inputs.by_kind.get((group, kind), [])
        )
        self._manifests = {id(manifest.data): manifest for manifest in applied.manifests}
        self._mistakes: list[Finding] = []
        self._results = RuleResults()

    def run(self) -> RuleResults:
        self._check_pods()
        self._check_objects()
        self._check_relations()
        self._check_whole_set()
        self._check_config_maps()

        findings = []
        for mistake in self._mistakes:
            manifest = self._manifest_of(source_of(mistake).obj)
            self._results.checked.append(manifest)
            findings.append(_finding(mistake, manifest))

        # Several containers may run one script of a ConfigMap.
        self._results.findings = list(dict.fromkeys(findings))
        return self._results

    def _manifest_of(self, obj: Object) -> Manifest:
        return self._manifests[id(obj)]

    def _check_pods(self) -> None:
        for pod in self._scope.pods:
            self._mistakes += mistakes_of(pod)

            manifest = self._manifest_of(pod.owner)
            if any(container.scripts for container in pod.containers):
                self._results.checked.append(manifest)
            if _has_shell_script(pod) and not shell_syntax.has_parser():
                self._results.without_parser.append(manifest)

            for container in pod.containers:
                self._note_unparsed_scripts(manifest, container)

    def _note_unparsed_scripts(self, manifest: Manifest, container: Container) -> None:
        for script in container.scripts:
            if not script.commands and script.text.strip():
                subject = _subject(manifest, container.name)
                reason = f"the linter cannot parse the shell script of its {script.role}"
                self._results.unknown.append((scripts.MISSING_PROGRAM.id, subject, reason))

    def _check_objects(self) -> None:
        for entry in (BUILT_IN, *self._inputs.rules):
            for (group, kind), rule in entry.objects.items():
                for obj in self._scope.objects(group, kind):
                    self._check_object(obj, rule)

    def _check_object(self, obj: Object, rule: ObjectRule) -> None:
        manifest = self._manifest_of(obj)
        try:
            self._mistakes += rule(obj, self._scope)
        except AttributeError, LookupError, TypeError, ValueError:
            # No schema validates custom resources.
            reason = "a field has an unexpected type"
            self._results.unknown.append((IGNORED.id, _subject(manifest), reason))

        if is_custom(obj):
            self._results.checked.append(manifest)

    def _check_relations(self) -> None:
        """Applies the ``relations.yaml`` of Kubernetes and of the systems."""
        inputs = self._inputs
        result = evaluation.Evaluation(_rules_by_id(inputs.rules))
        evaluation.evaluate(self._applied, inputs.relations, inputs.counts, result)
        self._mistakes += result.findings

        checked = {id(obj) for obj in result.checked if is_custom(obj)}
        for manifest in self._applied.manifests:
            if id(manifest.data) in checked:
                self._results.checked.append(manifest)

        one_per_target = {
            (link.kind, link.namespace, link.name): link for link in result.unresolved
        }
        for link in one_per_target.values():
            reason = f"the manifests do not have the {link.kind[1]} {link.name} that it refers to"
            self._results.unknown.append((evaluation.UNRESOLVED.id, _subject(link.source), reason))

    def _check_whole_set(self) -> None:
        whole_set = WholeSet(self._applied, self._scope, self._inputs.substituted)
        for rule in _SET_RULES:
            self._mistakes += rule(whole_set)

    def _check_config_maps(self) -> None:
        """Lints the configuration files in ConfigMaps: first those in YAML, then the others."""
        config_maps = self._scope.objects("", "ConfigMap")
        for config_map in config_maps:
            mistakes = lint_config_map(config_map, self._scope)
            if mistakes is not None:
                self._mistakes += mistakes
                self._results.checked.append(self._manifest_of(config_map))

        checked, in_text_files = text_files.lint_config_maps(config_maps)
        self._mistakes += in_text_files
        self._results.checked += [self._manifest_of(config_map) for config_map in checked]


def _rules_by_id(entries: Sequence[LintRules]) -> dict[str, Rule]:
    rules = {}
    for entry in entries:
        for declaration in entry.declarations:
            rules.update({rule.id: rule for rule in declaration.rules})
    return rules


def _subject(manifest: Manifest, container: str = "") -> str:
    if container:
        return f"{manifest.ref} container {container}"
    return str(manifest.ref)


def _finding(mistake: Finding, manifest: Manifest) -> LintFinding:
    """Places a rule's finding in its file. In a literal block, it gets the line within the text."""
    location = source_of(mistake)
    node = location.find(manifest.root)
    line, column = node.key_place
    if location.line is not None and node.style == "|":
        line = node.place[0] + 1 + location.line
        column = 1

    source = f" (from {manifest.source})" if manifest.source else ""
    field = node.field.removeprefix(manifest.root.field).removeprefix(".")
    message = f"{_subject(manifest, location.container)}: {mistake.seen}{source}"
    return LintFinding.of(mistake, manifest.path, (line, column), field, message)
