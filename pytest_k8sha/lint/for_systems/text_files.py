"""Lints configuration files that are not YAML: plain files, keys of ConfigMaps, and parts of a YAML file."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePath
from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.lint.engine.finding import FieldPath, LintFinding, moved, source_of
from pytest_k8sha.lint.for_systems.network_rules import SYNTAX
from pytest_k8sha.lint.sources import skipped

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object

_SEPARATOR = re.compile(r"^(?=---[ \t]*\r?$)", re.MULTILINE)
_TEMPLATE = re.compile(r"\{\{|\{%|<%|%\{ *(?:if|for) ")


@dataclass(frozen=True, eq=False)
class TextFile:
    """A configuration file that is not YAML.

    ``name`` is a path, or the key of a ConfigMap. ``first_line`` is the number of lines above the text.
    """

    name: str
    text: str
    byte_order_mark: bool = False
    first_line: int = 0

    @property
    def is_template(self) -> bool:
        """Whether another program renders it first. Its lines may then be missing or repeated."""
        return bool(_TEMPLATE.search(self.text))

    def at_line(self, line: int) -> FieldPath:
        """Returns the location of a line, counted from 0."""
        return FieldPath({}, line=line, file=self)


@dataclass(frozen=True, kw_only=True)
class TextFormat:
    """The configuration file of a ``program`` that is not YAML.

    ``names`` matches the file names that only it uses::

        CONF = TextFormat(program="cache", names=re.compile("cache[.]conf"), content=re.compile("(?m)^cache-size "))

        @lint_rule(NO_LIMIT, files=CONF)
        def limits(files):
            for file in files:
                if "cache-size " not in file.text:
                    yield NO_LIMIT.failed("no-limit", file.at_line(0), "it sets no cache-size")
    """

    program: str
    names: re.Pattern[str]
    content: re.Pattern[str]
    """Finds a line that only this format has. It searches every key of every ConfigMap, so it must be fast."""
    mistakes: Callable[[Sequence[TextFile]], Iterable[Finding]] = field(
        default_factory=lambda: lambda *_: ()
    )
    """Gets all files of the format at once, without templates, so that it can compare those of several hosts.
    `lint_rule` sets it."""
    section: re.Pattern[str] = re.compile(r"(?m)^[ \t]*[^\s#]")
    """Finds the start of a section. A file without one, as after a failed export, is not checked."""
    preprocessed: re.Pattern[str] | None = None
    """Finds a line that makes the rules skip a file, such as an include."""


TEXT_FORMATS: ExtensionPoint[TextFormat] = ExtensionPoint("LintSupport.text_formats", TextFormat)


def is_known_name(name: str) -> bool:
    """Whether a file in a folder is linted although it is not YAML."""
    return name.endswith((".cfg", ".conf")) and any(
        entry.names.fullmatch(name) for entry in TEXT_FORMATS
    )


def _format_of(file: TextFile, formats: Iterable[TextFormat] = TEXT_FORMATS) -> TextFormat | None:
    name = PurePath(file.name).name
    # A script may write such a file.
    if name.endswith((".sh", ".py", ".md")) or file.text.startswith("#!/"):
        return None
    text = file.text.replace("\r", "\n")
    return next(
        (entry for entry in formats if entry.names.fullmatch(name) or entry.content.search(text)),
        None,
    )


def why_unchecked(file: TextFile, formats: Iterable[TextFormat] = TEXT_FORMATS) -> str:
    """Returns the reason why the rules do not check a configuration file; empty if they do."""
    if file.is_template:
        return skipped.TEMPLATE

    text_format = _format_of(file, formats)
    if text_format is None:
        return skipped.NO_SECTION

    text = file.text.replace("\r", "\n").removeprefix("\ufeff")
    if text_format.preprocessed and text_format.preprocessed.search(text):
        return skipped.PREPROCESSED
    if text_format.section.search(text):
        return ""
    return skipped.NO_SECTION


def extract(path: str, text: str) -> tuple[list[TextFile], str]:
    """Returns the configuration files in a text, and the YAML that is left, which keeps its line numbers."""
    if is_known_name(PurePath(path).name):
        return [TextFile(path, text)], ""

    files = []
    rest = []
    lines = 0
    for part in _SEPARATOR.split(text):
        # In YAML, a configuration is the indented value of a key.
        unindented = (
            ""
            if "apiVersion" in part
            else "\n".join(re.findall(r"(?m)^[a-z].*", part.replace("\r", "\n")))
        )
        is_file = bool(unindented) and _format_of(TextFile("", unindented)) is not None
        if is_file:
            files.append(TextFile(path, part.removeprefix("---"), first_line=lines))

        rest.append("\n" * part.count("\n") if is_file else part)
        lines += part.count("\n")

    return files, "".join(rest) if files else text


def mistakes_in(files: Iterable[TextFile]) -> Iterator[Finding]:
    """Applies the rules of each format to its files, and reports an encoding that the program misreads."""
    # For each format: the file as its rules read it, and the original.
    by_format: dict[TextFormat, dict[TextFile, TextFile]] = {}
    for file in files:
        if not file.is_template and (text_format := _format_of(file)):
            has_only_cr = "\r" in file.text.rstrip() and "\n" not in file.text.rstrip()
            if (has_only_cr or file.byte_order_mark) and why_unchecked(file) != skipped.NO_SECTION:
                cause = (
                    "its lines end with CR alone"
                    if has_only_cr
                    else "it starts with a byte order mark"
                )
                message = f"{text_format.program} misreads the file, because {cause}"
                remedy = "save it as UTF-8 without a byte order mark, and with LF line endings"
                yield SYNTAX.failed("file-encoding", file.at_line(0), message, remedy)

            readable = replace(file, text=file.text.replace("\r", "\n")) if has_only_cr else file
            by_format.setdefault(text_format, {})[readable] = file

    for text_format, members in by_format.items():
        for finding in text_format.mistakes(list(members)):
            at = source_of(finding)
            yield moved(finding, members[at.file].at_line((at.line or 0) + at.file.first_line))


def findings_in(files: Iterable[TextFile]) -> list[LintFinding]:
    """Lints plain files."""
    return [
        LintFinding.of(f, f.location.file, (f.location.line, 1), "", f.seen)
        for f in mistakes_in(files)
    ]


def templates_in(config_map: Object, text_format: TextFormat) -> list[str]:
    """Returns the keys that `lint_config_maps` leaves out because they are templates."""
    return [
        key
        for key, reason in unchecked_in(config_map, [text_format]).items()
        if reason == skipped.TEMPLATE
    ]


def unchecked_in(
    config_map: Object, formats: Iterable[TextFormat] = TEXT_FORMATS
) -> dict[str, str]:
    """Returns the keys with a configuration file that the rules do not check, each with the reason."""
    reasons = {}
    for _, file in _files_in(config_map, formats):
        reason = why_unchecked(file, formats)
        if reason:
            reasons[file.name] = reason
    return reasons


def _files_in(config_map: Object, formats: Iterable[TextFormat]) -> Iterator[tuple[str, TextFile]]:
    """Yields the keys of a ConfigMap that hold a file in one of the formats, each with that file."""
    for key, text in (config_map.get("data") or {}).items():
        if isinstance(text, str):
            file = TextFile(str(key), text)
            if _format_of(file, formats):
                yield key, file


def lint_config_maps(
    config_maps: Iterable[Object], formats: Iterable[TextFormat] = TEXT_FORMATS
) -> tuple[list[Object], list[Finding]]:
    """Returns the ConfigMaps that hold such a file that was checked, and the mistakes in them."""
    locations = {}
    for config_map in config_maps:
        for key, file in _files_in(config_map, formats):
            if not file.is_template:
                locations[file] = FieldPath(config_map, ("data", key))

    mistakes = []
    for finding in mistakes_in(locations):
        at = source_of(finding)
        mistakes.append(moved(finding, locations[at.file].at_line(at.line or 0)))

    checked = [at.obj for file, at in locations.items() if not why_unchecked(file, formats)]
    return checked, mistakes
