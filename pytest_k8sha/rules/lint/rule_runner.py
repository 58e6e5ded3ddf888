"""Applies the rules of this package to a set of manifests."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint import cluster_wide_policies, text_files
from pytest_k8sha.rules.lint.api_versions import class_of
from pytest_k8sha.rules.lint.config_files import lint_config_map
from pytest_k8sha.rules.lint.containers import (
    backups,
    container_spec,
    health_checks,
    kubectl,
    scripts,
    servers,
    shell_syntax,
)
from pytest_k8sha.rules.lint.containers.pods import Pod, Scope
from pytest_k8sha.rules.lint.engine.finding import LintFinding, source_of
from pytest_k8sha.rules.lint.mistakes import IGNORED
from pytest_k8sha.rules.lint.relations import evaluation, schema
from pytest_k8sha.rules.lint.system_rules import LintRules, catalogue
from pytest_k8sha.rules.lint.tenants import definitions, limits, peers, roles

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet
    from pytest_k8sha.rules.lint.objects import Manifest
    from pytest_k8sha.rules.workloads.objects import Object

_CONTAINER_MODULES = (scripts, backups, kubectl, servers, health_checks, container_spec)
BUILT_IN = LintRules.of(
    *_CONTAINER_MODULES, limits, peers, roles, definitions, cluster_wide_policies
)
CONTAINER_RULES = BUILT_IN.containers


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
    return "." in obj["apiVersion"] and not class_of(obj["apiVersion"], obj["kind"])


@dataclass
class Outcome:
    """``checked`` has the manifests that a rule was applied to, and ``unknown`` the rule, subject and reason for what
    could not be evaluated. ``without_parser`` has the manifests with shell scripts, if no parser is installed."""

    findings: list[LintFinding] = field(default_factory=list)
    checked: list[Manifest] = field(default_factory=list)
    unknown: list[tuple[str, str, str]] = field(default_factory=list)
    without_parser: list[Manifest] = field(default_factory=list)


def mistakes_of(pod: Pod) -> Iterator[Finding]:
    rules = (*CONTAINER_RULES, *catalogue().containers)
    return (
        mistake for container in pod.containers for rule in rules for mistake in rule(container)
    )


def _has_shell_script(pod: Pod) -> bool:
    return any(script.shell for container in pod.containers for script in container.scripts)


def run(applied: ManifestSet, inputs: Inputs) -> Outcome:
    scope = Scope(
        applied.inventory.objects, lambda group, kind: inputs.by_kind.get((group, kind), [])
    )
    outcome = Outcome()
    mistakes = list["Finding"]()
    manifests = {id(manifest.data): manifest for manifest in applied.manifests}
    for pod in scope.pods:
        mistakes += mistakes_of(pod)
        manifest = manifests[id(pod.owner)]
        if any(container.scripts for container in pod.containers):
            outcome.checked.append(manifest)
        if _has_shell_script(pod) and not shell_syntax.has_parser():
            outcome.without_parser.append(manifest)

        for container in pod.containers:
            for script in container.scripts:
                if not script.commands and script.text.strip():
                    reason = f"the linter cannot parse the shell script of its {script.role}"
                    outcome.unknown.append(
                        (scripts.MISSING_PROGRAM.id, _subject(manifest, container.name), reason)
                    )

    for entry in (BUILT_IN, *inputs.rules):
        for (group, kind), rule in entry.objects.items():
            for obj in scope.objects(group, kind):
                manifest = manifests[id(obj)]
                try:
                    mistakes += rule(obj, scope)
                except (AttributeError, LookupError, TypeError, ValueError):
                    # No schema validates custom resources.
                    outcome.unknown.append(
                        (IGNORED.id, _subject(manifest), "a field has an unexpected type")
                    )

                if is_custom(obj):
                    outcome.checked.append(manifest)

    mistakes += _relations(applied, inputs, outcome)
    mistakes += [*limits.refused_pods(applied, scope), *peers.service_ports(applied, scope)]
    mistakes += [
        *peers.separate_selectors(applied, scope),
        *scripts.replaced_variables(applied, inputs.substituted),
    ]
    for config_map in scope.objects("", "ConfigMap"):
        embedded = lint_config_map(config_map, scope)
        if embedded is not None:
            mistakes += embedded
            outcome.checked.append(manifests[id(config_map)])

    config_maps, in_text_files = text_files.lint_config_maps(scope.objects("", "ConfigMap"))
    mistakes += in_text_files
    outcome.checked += [manifests[id(config_map)] for config_map in config_maps]
    outcome.checked += [manifests[id(source_of(mistake).obj)] for mistake in mistakes]
    findings = (_finding(mistake, manifests[id(source_of(mistake).obj)]) for mistake in mistakes)
    # several containers may run one script of a ConfigMap.
    outcome.findings = list(dict.fromkeys(findings))
    return outcome


def _relations(applied: ManifestSet, inputs: Inputs, outcome: Outcome) -> list[Finding]:
    rules = {
        rule.id: rule
        for entry in inputs.rules
        for declared in entry.declarations
        for rule in declared.rules
    }
    result = evaluation.Evaluation(rules)
    evaluation.evaluate(applied, inputs.relations, inputs.counts, result)
    checked = {id(obj) for obj in result.checked if is_custom(obj)}
    outcome.checked += [manifest for manifest in applied.manifests if id(manifest.data) in checked]
    for link in {
        (link.kind, link.namespace, link.name): link for link in result.unresolved
    }.values():
        reason = f"the manifests do not have the {link.kind[1]} {link.name} that it refers to"
        outcome.unknown.append((evaluation.UNRESOLVED.id, _subject(link.source), reason))
    return result.findings


def _subject(manifest: Manifest, container: str = "") -> str:
    if container:
        return f"{manifest.ref} container {container}"
    return str(manifest.ref)


def _finding(mistake: Finding, manifest: Manifest) -> LintFinding:
    """In a literal block, the finding has the line within the text."""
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
