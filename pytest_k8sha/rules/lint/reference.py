"""Describes the rules of ``k8sha lint`` from their declarations, for ``k8sha explain`` and the reference page."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.rules.lint import rule_runner
from pytest_k8sha.rules.lint.declarations import ALL_IMAGES, Declaration, declared_in
from pytest_k8sha.rules.lint.for_systems.config_files import CONFIG_FORMATS
from pytest_k8sha.rules.lint.for_systems.system_rules import LINT_RULES
from pytest_k8sha.rules.lint.for_systems.text_files import TEXT_FORMATS, TextFormat
from pytest_k8sha.rules.lint.relations import evaluation
from pytest_k8sha.rules.lint.sources import objects, refusals

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.engine.finding import Rule

PREFACE = """\
# Rules of `k8sha lint`

[`k8sha lint`](lint.md) applies these rules in addition to the [checks](checks.md) that run on manifests. The ids never
change. A finding can have another severity and a more specific remedy than its rule. `ci/docs` generates this page.
"""


def declarations() -> list[Declaration]:
    """Returns the declarations of the linter and of all installed systems."""
    for_files = [entry.mistakes for entry in TEXT_FORMATS] + [
        entry.mistakes for entry in CONFIG_FORMATS
    ]
    listed = [
        declaration
        for entry in (rule_runner.BUILT_IN, *LINT_RULES)
        for declaration in entry.declarations
    ]
    return [*declared_in(objects, refusals, evaluation), *listed, *declared_in(*for_files)]


def rules() -> dict[Rule, list[str]]:
    """Returns each rule with what it reads, sorted by id."""
    reads: dict[Rule, list[str]] = {}
    for declaration in declarations():
        for rule in declaration.rules:
            reads[rule] = list(dict.fromkeys([*reads.get(rule, ()), *_inputs(declaration)]))
    return dict(sorted(reads.items()))


def _inputs(declaration: Declaration) -> list[str]:
    """Describes what a rule's function reads."""
    files = declaration.files
    if isinstance(files, TextFormat):
        return [f"the configuration of {files.program}"]
    if files:
        return [files if isinstance(files, str) else files.name]
    if declaration.images == ALL_IMAGES:
        return ["every container"]

    inputs = []
    for group, kind in declaration.kinds:
        inputs.append(f"{kind}.{group}" if "." in group else kind)
    return inputs + [f"the image {image}" for image in declaration.images]


def descriptions() -> dict[str, dict[str, Any]]:
    """Returns each rule by its id, with the keys that describe a check."""
    keys = ("id", "title", "severity", "why", "remedy")
    return {
        rule.id: {key: getattr(rule, key) for key in keys} | {"impact": "", "controls": []}
        for rule in rules()
    }


def markdown() -> str:
    """Returns the reference page of all rules."""
    parts = [PREFACE]
    for rule, reads in rules().items():
        parts += [
            f"## {rule.id}\n",
            f"**{rule.title}** ({rule.severity}). {rule.why}\n",
            f"Remedy: {rule.remedy}.\n",
        ]
        parts += [f"`--fix` {rule.fix}.\n"] if rule.fix else []
        parts.append(f"Reads: {', '.join(reads)}.\n")
    return "\n".join(parts)
