"""Lints the YAML configuration files of other programs, as plain files and as keys of ConfigMaps."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.lint.engine.documents import UNREADABLE
from pytest_k8sha.lint.engine.finding import FieldPath, LintFinding, Rule, moved, source_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.sources.files import Text

# Matches a value that starts with an expression of a template engine, as in "url: {{ .Values.url }}".
_TEMPLATE = re.compile(r"[:-] +\{\{")


@dataclass(frozen=True)
class ConfigFormat:
    """A YAML file of a system that is not a Kubernetes object.

    `lint_rule` sets ``mistakes``::

        CACHE_CONFIG = ConfigFormat(lambda text: "cache_servers:" in text, name="the configuration of the cache")

        @lint_rule(NO_SERVERS, files=CACHE_CONFIG)
        def servers(at, scope):
            if not at.obj["cache_servers"]:
                yield NO_SERVERS.failed("no-servers", at / "cache_servers", "it lists no server")
    """

    recognizes: Callable[[str], bool]
    """Whether a text has this format. It gets every key of every ConfigMap, so it must be fast."""
    mistakes: Callable[[FieldPath, Scope], Iterable[Finding]] = field(
        default_factory=lambda: lambda *_: ()
    )
    """Gets the location whose ``obj`` is the parsed file. Its fields may have any type."""
    invalid: Rule = UNREADABLE
    """The rule for a file that the system cannot read."""
    name: str = "a YAML file"
    """What the rule reference calls such a file."""


CONFIG_FORMATS: ExtensionPoint[ConfigFormat] = ExtensionPoint(
    "LintSupport.config_formats", ConfigFormat
)


def lint_file(text: Text) -> list[LintFinding] | None:
    """Returns the findings of a plain configuration file; None for any other text, a template or invalid YAML."""
    content = re.sub(r"\r\n?", "\n", text.text)
    is_manifest = content.startswith("kind:") or "\nkind:" in content
    if is_manifest or (config_format := _format_of(content)) is None:
        return None

    documents, errors = tree.parse(content, manifest=False)
    lines = content.split("\n")
    if any(
        error.fatal or _TEMPLATE.search("".join(lines[error.line - 1 : error.line]))
        for error in errors
    ):
        return None

    findings = [
        config_format.invalid.finding(text.path, e.line, e.column, e.field, e.message)
        for e in errors
    ]
    for mistake, node in _mistakes(config_format, documents, Scope(lambda *_: [])):
        findings.append(
            LintFinding.of(mistake, text.path, node.key_place, node.field, mistake.seen)
        )
    return list(dict.fromkeys(findings))


def lint_config_map(config_map: Object, scope: Scope) -> list[Finding] | None:
    """Returns the mistakes in the configuration files of a ConfigMap; None if it has none."""
    mistakes: list[Finding] = []
    has_file = False
    for key, text in _texts(config_map):
        config_format = _format_of(text)
        if config_format:
            has_file = True
            mistakes += _lint_key(FieldPath(config_map, ("data", key)), text, config_format, scope)
    return mistakes if has_file else None


def _lint_key(
    at: FieldPath, text: str, config_format: ConfigFormat, scope: Scope
) -> Iterator[Finding]:
    """Yields the mistakes in one key of a ConfigMap, each with its line in the text."""
    documents, errors = tree.parse(text, manifest=False)
    for error in errors:
        line = "".join(text.split("\n")[error.line - 1 : error.line])
        problem = error.message
        remedy = "correct the YAML"
        severity = config_format.invalid.severity

        if error.fatal and "\\$" in line:
            # It is left over from a shell's here-document. The rest of the file can still be checked.
            problem = "\\$ is not an escape sequence of YAML"
            remedy = "remove the backslash before $"
            documents, _ = tree.parse(text.replace("\\$", "$"), manifest=False)
        elif error.fatal and "{{" in text:
            # An init container or a reloader may render a template before the program reads it.
            severity = "warning"

        place = at.at_line(max(error.line - 1, 0))
        message = f"{at.path[-1]}: {problem}"
        yield config_format.invalid.failed("invalid-yaml", place, message, remedy, severity)

    for mistake, node in _mistakes(config_format, documents, scope):
        prefix = f"{node.field}: " if node.field and not source_of(mistake).path else ""
        yield moved(mistake, at.at_line(node.key_place[0] - 1), prefix)


def embedded_documents(scope: Scope, recognizes: Callable[[str], bool]) -> Iterator[Any]:
    """Yields the parsed files of one format in the ConfigMaps of a scope."""
    for config_map in scope.objects("", "ConfigMap"):
        for _, text in _texts(config_map):
            if recognizes(text):
                documents, _ = tree.parse(text, manifest=False)
                yield from (document.root.plain() for document in documents)


def _texts(config_map: Object) -> list[tuple[str, str]]:
    return [
        (key, text) for key, text in (config_map.get("data") or {}).items() if isinstance(text, str)
    ]


def _format_of(text: str) -> ConfigFormat | None:
    return next(
        (config_format for config_format in CONFIG_FORMATS if config_format.recognizes(text)), None
    )


def _mistakes(
    config_format: ConfigFormat, documents: list[tree.Document], scope: Scope
) -> Iterator[tuple[Finding, tree.Node]]:
    """Yields the findings of a format's rule for each document, with the node that each is about."""
    for root in (document.root for document in documents if document.root.entries):
        at = FieldPath(root.plain(), node=root)
        mistakes = list[Finding]()
        try:
            mistakes.extend(config_format.mistakes(at, scope))
        except AttributeError, LookupError, TypeError, ValueError:
            # No schema has validated the file. The findings before the error are kept.
            message = "a field has an unexpected type, so the rest was not checked"
            remedy = "correct its type"
            mistakes.append(
                config_format.invalid.failed("wrong-type", at, message, remedy, "warning")
            )
        yield from ((mistake, source_of(mistake).find(root)) for mistake in mistakes)
