"""Applies the lint rules to a set of manifests, and gives each finding its file and line.

The declaration of a rule says what it is called with: each container, each object of a kind, a configuration file, or
the whole set. See `declarations`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.lint.api_versions import is_custom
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
from pytest_k8sha.lint.engine.finding import LintFinding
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
from pytest_k8sha.lint.relations import evaluation
from pytest_k8sha.lint.sources.skipped import NO_SHELL_PARSER
from pytest_k8sha.lint.tenants import definitions, limits, peers, roles
from pytest_k8sha.models.scripts import shell_syntax

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.containers.pods import Container, Pod
    from pytest_k8sha.lint.whole_set import WholeSet

BUILT_IN = LintRules.of(
    scripts,
    backups,
    kubectl,
    servers,
    health_checks,
    container_spec,
    probe_ports,
    memory,
    evaluation,
    limits,
    peers,
    roles,
    definitions,
    cluster_wide_policies,
    version_labels,
    new_pods,
    duplicates,
)
_CONTAINER_RULES = BUILT_IN.containers


def run(whole_set: WholeSet) -> list[LintFinding]:
    """Applies every rule to one set of manifests."""
    entries = (BUILT_IN, *whole_set.inputs.rules)
    mistakes: list[Finding | LintFinding] = [
        *_of_containers(whole_set),
        *_of_objects(whole_set, entries),
    ]
    for entry in entries:
        for declaration in entry.declarations:
            if declaration.manifests:
                mistakes += declaration.function(whole_set)
    mistakes += _of_config_maps(whole_set)

    # A rule that reads YAML nodes has placed its findings itself.
    findings = [
        mistake if isinstance(mistake, LintFinding) else whole_set.place(mistake)
        for mistake in mistakes
    ]
    return list(dict.fromkeys(findings))  # several containers may run one script of a ConfigMap


def mistakes_of(pod: Pod) -> Iterator[Finding]:
    """Yields the findings of the rules for containers, for each container of a pod template."""
    rules = (*_CONTAINER_RULES, *catalogue().containers)
    for container in pod.containers:
        for rule in rules:
            yield from rule(container)


def _of_containers(whole_set: WholeSet) -> Iterator[Finding]:
    for pod in whole_set.scope.pods:
        yield from mistakes_of(pod)

        if any(container.scripts for container in pod.containers):
            whole_set.note_checked(pod.owner)
        if _has_shell_script(pod) and not shell_syntax.has_parser():
            whole_set.skipped.append(whole_set.manifest_of(pod.owner).as_skipped(NO_SHELL_PARSER))

        for container in pod.containers:
            _note_unparsed_scripts(whole_set, container)


def _has_shell_script(pod: Pod) -> bool:
    return any(script.shell for container in pod.containers for script in container.scripts)


def _note_unparsed_scripts(whole_set: WholeSet, container: Container) -> None:
    for script in container.scripts:
        if not script.commands and script.text.strip():
            reason = f"the linter cannot parse the shell script of its {script.role}"
            owner = container.pod.owner
            whole_set.note_unknown(scripts.MISSING_PROGRAM, owner, reason, container.name)


def _of_objects(whole_set: WholeSet, entries: Sequence[LintRules]) -> Iterator[Finding]:
    scope = whole_set.scope
    rules = [item for entry in entries for item in entry.objects.items()]
    for kind, rule in rules:
        for obj in scope.objects(*kind):
            try:
                yield from rule(obj, scope)
            except AttributeError, LookupError, TypeError, ValueError:
                # No schema validates custom resources.
                whole_set.note_unknown(IGNORED, obj, "a field has an unexpected type")

            if is_custom(obj):
                whole_set.note_checked(obj)


def _of_config_maps(whole_set: WholeSet) -> Iterator[Finding]:
    """Lints the configuration files in ConfigMaps: first those in YAML, then the others."""
    config_maps = whole_set.scope.objects("", "ConfigMap")
    for config_map in config_maps:
        mistakes = lint_config_map(config_map, whole_set.scope)
        if mistakes is not None:
            whole_set.note_checked(config_map)
            yield from mistakes

    checked, in_text_files = text_files.lint_config_maps(config_maps)
    for config_map in checked:
        whole_set.note_checked(config_map)
    yield from in_text_files
