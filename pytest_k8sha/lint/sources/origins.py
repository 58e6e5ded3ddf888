"""Moves findings from rendered manifests to the files that they were rendered from."""

from __future__ import annotations

import re
from bisect import bisect_right
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.lint.sources.objects import UNREADABLE
from pytest_k8sha.lint.sources.skipped import NEEDS_VALUE, Skipped
from pytest_k8sha.lint.sources.unrendered import CHART, parsed, text_of
from pytest_k8sha.lint.validation import REFUSED, REMOVED

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io import tree
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.sources.files import Text
    from pytest_k8sha.lint.sources.roots import Rendering

Position = tuple[str, int, int]
Steps = list[tuple[str | int, "tree.Node"]]
"""The way from an object to one of its fields: each key or index with its value."""
_CHOOSES_VERSION = re.compile(r"Capabilities|apiVersion: *\{\{")
_PART_IS_EMPTY = re.compile(r"^[-.:/]|[-.:/]$")


def in_sources(
    texts: Sequence[Text], findings: list[LintFinding], skipped: list[Skipped]
) -> list[LintFinding]:
    """Returns the findings at their sources, once for each object. Updates ``skipped``."""
    origins = {text.path: _Origin(text.rendering) for text in texts if text.rendering}
    moved: dict[object, LintFinding] = {}
    occurrences = Counter[object]()
    for finding in dict.fromkeys(findings):
        placed = finding
        origin = origins.get(finding.path)
        if origin:
            path, line, column = origin.source_position(finding.line, finding.column, finding.field)
            reason = origin.why_unknown(finding, path)
            if reason:
                skipped.append(Skipped("object", str(finding.object or path), reason, path, line))
                continue

            placed = replace(finding, path=path, line=line, column=column, edits=())
            if origin.has_default_values and finding.code in finding.rule.broken_warnings:
                # The user's values may replace the image.
                placed = replace(placed, has_broken_cause=False)

        # One line of a template can render several objects with the same finding.
        key = (placed.position, finding.path)
        occurrences[key] += 1
        if occurrences[key] > 1:
            placed = replace(placed, occurrence=occurrences[key])
        moved.setdefault((placed.position, placed.object), placed)

    entries = _without_followed_releases(skipped, texts)
    skipped[:] = dict.fromkeys(_entry_in_source(entry, origins) for entry in entries)
    return list(moved.values())


def _without_followed_releases(skipped: list[Skipped], texts: Sequence[Text]) -> list[Skipped]:
    """Leaves out the releases whose charts or folders were rendered and linted after all."""
    followed: set[tuple[str, str]] = set()
    for group in {text.group for text in texts}:
        if group:
            followed |= group.followed

    entries = []
    for entry in skipped:
        name = re.split("[ /]", entry.name)[-1]  # of `Kind namespace/name`
        if entry.type != "release" or (entry.kind, name) not in followed:
            entries.append(entry)
    return entries


def _entry_in_source(entry: Skipped, origins: dict[str, _Origin]) -> Skipped:
    origin = origins.get(entry.path)
    if origin is None:
        return entry

    path, line, _ = origin.source_position(entry.line, 1)
    return replace(entry, name=entry.name.replace(entry.path, path), path=path, line=line)


class _Origin:
    """Maps positions in the text of one rendering back to the files of its package."""

    def __init__(self, rendering: Rendering) -> None:
        self._rendering = rendering
        self._package = rendering.package
        self._lines = rendering.text.split("\n")

    @property
    def has_default_values(self) -> bool:
        """Whether it is a chart that no release gives its values."""
        return self._package.file.name == CHART and self._rendering.release.path is None

    @cached_property
    def _roots(self) -> list[tree.Node]:
        return [
            document.root for document in parsed(self._rendering.text)[0] if document.root.entries
        ]

    @cached_property
    def _sources(self) -> list[tuple[Path, tree.Node]]:
        files = [*self._package.manifests, *reversed(self._package.patches)]
        return [(file, document.root) for file in files for document in parsed(text_of(file))[0]]

    def _steps(self, line: int, column: int, name: str) -> Steps:
        """Returns the way from its object to the field ``name`` at a position of the rendered text."""
        index = bisect_right(self._roots, line - 1, key=lambda root: root.line)
        if not index:
            return []

        # Descend into the last child that starts at or before the position.
        place = (line, column)
        node = self._roots[index - 1]
        steps: Steps = [("", node)]
        while not (node.key and node.key_place == place):
            children: Steps = [*node.entries.items(), *enumerate(node.members)]
            before = [(step, child) for step, child in children if child.key_place <= place]
            if not before:
                break
            step, node = before[-1]
            steps.append((step, node))

        if len(steps) == 1 or not node.key:
            return steps

        # A mapping starts where its first key does, so only the name tells which of the two is meant.
        (_, parent), (last_step, _) = steps[-2:]
        is_parent = parent.place == place and not name.endswith(str(last_step))
        return steps[:-1] if is_parent else steps

    def why_unknown(self, finding: LintFinding, path: str) -> str:
        """Returns the reason if a finding depends on something that only the cluster has."""
        steps = self._steps(finding.line, finding.column, finding.field)
        node = steps[-1][1] if steps else None

        last_line = node.last_line + 1 if node and not node.entries else finding.line
        has_variable = "${" in "".join(self._lines[finding.line - 1 : last_line])
        is_substituted = self._rendering.release.variables is not None
        if has_variable and (is_substituted or finding.rule in {UNREADABLE, REFUSED}):
            return f"{finding.field} has a variable whose value is not in the files"

        if self.has_default_values:
            if node and finding.rule is REFUSED and _has_empty_value(node, finding):
                return NEEDS_VALUE
            if finding.code.startswith("missing-key:") and self._templates_have_key(finding):
                return NEEDS_VALUE

        if finding.rule is UNREADABLE:
            return "its rendered manifests cannot be read"
        if finding.rule is REMOVED and _CHOOSES_VERSION.search(text_of(Path(path))):
            return "its apiVersion depends on the cluster"
        return ""

    def _templates_have_key(self, finding: LintFinding) -> bool:
        """Whether other values may give a ConfigMap or Secret of the chart the key that a reference misses."""
        steps = self._steps(finding.line, finding.column, finding.field)
        mappings = [node for _, node in steps if node.entries]
        if not mappings:
            return False

        missing = [key for key in _keys_of(mappings[-1]) if not _has_key(self._rendering.text, key)]
        if not missing:
            return False

        templates = [text_of(file) for file in self._package.inputs if "templates" in file.parts]
        text = "\n".join(templates)
        return all(_has_key(text, key) for key in missing)

    def source_position(self, line: int, column: int, name: str = "") -> Position:
        """Returns the position in the package's files that a position in the rendered text comes from."""
        steps = self._steps(line, column, name)
        package = self._package
        fallback = [*package.kustomizations, *package.manifests, package.file][0]
        if package.file.name == CHART:
            return self._position_in_chart(line, steps, fallback)
        if not steps:
            return str(fallback), 1, 1
        return self._position_in_kustomization((line, column), steps, fallback)

    def _position_in_chart(self, line: int, steps: Steps, fallback: Path) -> Position:
        """Helm names the template of each document in a comment, as in ``# Source: CHART/templates/web.yaml``."""
        above = reversed(self._lines[:line])
        comment = next((text for text in above if text.startswith("# Source: ")), "")
        template = self._package.file.parent / comment.partition("/")[2]

        position = _line_of(steps, template)
        if position:
            return position
        return str(template if template.is_file() else fallback), 1, 1

    def _position_in_kustomization(
        self, place: tuple[int, int], steps: Steps, fallback: Path
    ) -> Position:
        """Searches the resources and patches for the same object. The best source has the longest name, then the same
        value, and then most of the steps."""
        _, root = steps[0]
        last_step, field = steps[-1]
        best_rank = (0, False, 0)
        best_position = (str(fallback), 1, 1)
        for file, source in self._sources:
            name = source.text("metadata", "name") or ""
            # The rendered name may have a prefix or a suffix.
            is_same = name in (root.text("metadata", "name") or "") or "${" in name
            if not name or not is_same or source.text("kind") != root.text("kind"):
                continue

            depth, node = _descend(source, steps)
            has_field = depth == len(steps)
            rank = (len(name), has_field and node.raw == field.raw, depth)
            if rank > best_rank:
                is_at_key = field.key_place == place or not has_field
                line, column = node.key_place if is_at_key else node.place
                best_rank = rank
                best_position = (str(file), line, column)

        # A kustomization may have set the value.
        _, has_same_value, _ = best_rank
        if not has_same_value and field.raw and last_step not in {"name", "namespace"}:
            for kustomization in self._package.kustomizations:
                position = _line_of(steps[-1:], kustomization)
                if position:
                    return position
        return best_position


def _has_key(text: str, key: str) -> bool:
    return bool(re.search(rf"(?m)^ +[\"']?{re.escape(key)}[\"']?:", text))


def _has_empty_value(node: tree.Node, finding: LintFinding) -> bool:
    """Whether a rejected field is empty, or has an empty part such as the tag in ``web:``."""
    candidates = [node]
    if finding.code == "missing-field":
        candidates += node.entries.values()

    for candidate in candidates:
        is_empty = not candidate.value or _PART_IS_EMPTY.search(candidate.text() or "")
        if is_empty and candidate.value != 0:
            return True
    return False


def _keys_of(reference: tree.Node) -> list[str]:
    """Returns the keys of a ConfigMap or Secret that a variable or a volume refers to."""
    items = reference.get("items")
    selectors = items.members if items else [reference]
    keys = [selector.text("key") for selector in selectors]
    return [key for key in keys if key]


def _descend(node: tree.Node, steps: Steps) -> tuple[int, tree.Node]:
    """Returns how many of the steps a source has, and its node after them. Items of a list are matched by name."""
    for depth, (step, rendered) in enumerate(steps[1:], start=1):
        name = rendered.text("name") if isinstance(step, int) else None
        if name:
            child = next((item for item in node.members if item.text("name") == name), None)
        else:
            child = node.child(step)

        if child is None:
            return depth, node
        node = child
    return len(steps), node


def _line_of(steps: Sequence[tuple[str | int, tree.Node]], file: Path) -> Position | None:
    """Searches the text of a template or kustomization for the keys in order, and returns the last that it has."""
    if not steps:
        return None

    text = text_of(file)
    _, root = steps[0]
    start = _start_of_document(text, root.text("kind") or "")
    position = None
    for step, _ in steps:
        if not step:
            continue

        match = re.compile(rf"(?m)^[ -]*({re.escape(str(step))}):").search(text, start)
        if match:
            start = match.start(1)
            line = text.count("\n", 0, start) + 1
            column = start - match.start() + 1
            position = str(file), line, column
    return position


def _start_of_document(text: str, kind: str) -> int:
    """Returns the offset of the first document of a kind, or 0."""
    match = re.search(rf"(?m)^kind: *{re.escape(kind)}\b", text) if kind else None
    if match is None:
        return 0
    return text.rfind("\n---", 0, match.start()) + 1
