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

from pytest_k8sha.rules.lint.objects import REFUSED, REMOVED, UNREADABLE
from pytest_k8sha.rules.lint.skipped import NEEDS_VALUE, Skipped
from pytest_k8sha.rules.lint.unrendered import CHART, parsed, text_of

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io import tree
    from pytest_k8sha.rules.lint.engine.finding import LintFinding
    from pytest_k8sha.rules.lint.files import Text
    from pytest_k8sha.rules.lint.roots import Rendering

Position = tuple[str, int, int]
Steps = list[tuple[str | int, "tree.Node"]]
"""The way from an object to one of its fields: each key or index with its value."""
_PART_IS_EMPTY = re.compile(r"^[-.:/]|[-.:/]$")


def in_sources(
    texts: Sequence[Text], findings: list[LintFinding], skipped: list[Skipped]
) -> list[LintFinding]:
    """Returns the findings at their sources, once for each object. Updates ``skipped``."""
    origins = {text.path: _Origin(text.rendering) for text in texts if text.rendering}
    followed = {
        name for group in {text.group for text in texts} if group for name in group.followed
    }
    moved: dict[object, LintFinding] = {}
    count = Counter[object]()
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

        count[key := (placed.position, finding.path)] += 1
        placed = replace(placed, occurrence=count[key]) if count[key] > 1 else placed
        moved.setdefault((placed.position, placed.object), placed)

    entries = [
        e
        for e in skipped
        if e.type != "release" or (e.kind, re.split("[ /]", e.name)[-1]) not in followed
    ]
    for index, entry in enumerate(entries):
        origin = origins.get(entry.path)
        if origin:
            path, line, _ = origin.source_position(entry.line, 1)
            entries[index] = replace(
                entry, name=entry.name.replace(entry.path, path), path=path, line=line
            )

    skipped[:] = dict.fromkeys(entries)
    return list(moved.values())


class _Origin:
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
        index = bisect_right(self._roots, line - 1, key=lambda root: root.line)
        steps: Steps = [("", self._roots[index - 1])] if index else []
        while steps and not (steps[-1][1].key and steps[-1][1].key_place == (line, column)):
            node = steps[-1][1]
            children: Steps = [*node.entries.items(), *enumerate(node.members)]
            before = [child for child in children if child[1].key_place <= (line, column)]
            if not before:
                break
            steps.append(before[-1])

        # A mapping starts where its first key does.
        is_parent = (
            len(steps) > 1
            and steps[-2][1].place == (line, column)
            and not name.endswith(str(steps[-1][0]))
        )
        return steps[:-1] if is_parent and steps[-1][1].key else steps

    def why_unknown(self, finding: LintFinding, path: str) -> str:
        """Returns the reason if a finding depends on something that only the cluster has."""
        node = next(
            (
                node
                for _, node in reversed(self._steps(finding.line, finding.column, finding.field))
            ),
            None,
        )
        last = node.last_line + 1 if node and not node.entries else finding.line
        has_variable = "${" in "".join(self._lines[finding.line - 1 : last])
        if has_variable and (
            self._rendering.release.variables is not None or finding.rule in {UNREADABLE, REFUSED}
        ):
            return f"{finding.field} has a variable whose value is not in the files"

        has_defaults = self.has_default_values
        if has_defaults and node and finding.rule is REFUSED:
            values = [node, *node.entries.values()] if finding.code == "missing-field" else [node]
            if any(
                not v.value or _PART_IS_EMPTY.search(v.text() or "") for v in values if v.value != 0
            ):
                return NEEDS_VALUE

        if (
            has_defaults
            and finding.code.startswith("missing-key:")
            and self._templates_have_key(finding)
        ):
            return NEEDS_VALUE
        if finding.rule is UNREADABLE:
            return "its rendered manifests cannot be read"
        if finding.rule is REMOVED and re.search(
            r"Capabilities|apiVersion: *\{\{", text_of(Path(path))
        ):
            return "its apiVersion depends on the cluster"
        return ""

    def _templates_have_key(self, finding: LintFinding) -> bool:
        """Whether other values may give a ConfigMap or Secret of the chart the key that a reference misses."""
        steps = self._steps(finding.line, finding.column, finding.field)
        reference = next((node for _, node in reversed(steps) if node.entries), None)
        if reference is None:
            return False

        items = reference.get("items")
        keys = [node.text("key") for node in (items.members if items else [reference])]
        absent = [key for key in keys if key and not _has_key(self._rendering.text, key)]
        templates = "\n".join(
            text_of(file) for file in self._package.inputs if "templates" in file.parts
        )
        return bool(absent) and all(_has_key(templates, key) for key in absent)

    def source_position(self, line: int, column: int, name: str = "") -> Position:
        steps = self._steps(line, column, name)
        package = self._package
        fallback = [*package.kustomizations, *package.manifests, package.file][0]
        if package.file.name == CHART:
            comment = next(
                (text for text in reversed(self._lines[:line]) if text.startswith("# Source: ")), ""
            )
            template = package.file.parent / comment.partition("/")[2]
            return _line_of(steps, template) or (
                str(template if template.is_file() else fallback),
                1,
                1,
            )
        if not steps:
            return str(fallback), 1, 1

        root = steps[0][1]
        field = steps[-1][1]
        best: tuple[tuple[int, bool, int], Position] = (0, False, 0), (str(fallback), 1, 1)
        for file, source in self._sources:
            source_name = source.text("metadata", "name") or ""
            # Or has a prefix.
            is_same = source_name in (root.text("metadata", "name") or "") or "${" in source_name
            if source_name and is_same and source.text("kind") == root.text("kind"):
                depth, node = _descend(source, steps)
                position = (
                    node.key_place
                    if field.key_place == (line, column) or depth < len(steps)
                    else node.place
                )
                rank = len(source_name), depth == len(steps) and node.raw == field.raw, depth
                if rank > best[0]:
                    best = rank, (str(file), *position)

        # A kustomization may have set the value.
        if not best[0][1] and steps[-1][0] not in {"name", "namespace"}:
            positions = (_line_of(steps[-1:], file) for file in package.kustomizations if field.raw)
            return next(filter(None, positions), best[1])
        return best[1]


def _has_key(text: str, key: str) -> bool:
    return bool(re.search(rf"(?m)^ +[\"']?{re.escape(key)}[\"']?:", text))


def _descend(node: tree.Node, steps: Steps) -> tuple[int, tree.Node]:
    """Returns how many of the steps a source has, and its node after them. Items of a list are matched by name."""
    for depth, (step, rendered) in enumerate(steps[1:], start=1):
        name = rendered.text("name") if isinstance(step, int) else None
        child = (
            next((item for item in node.members if item.text("name") == name), None)
            if name
            else node.child(step)
        )
        if child is None:
            return depth, node
        node = child
    return len(steps), node


def _line_of(steps: Sequence[tuple[str | int, tree.Node]], file: Path) -> Position | None:
    """Searches the text of a template or kustomization for the keys in order, and returns the last that it has."""
    text = text_of(file)
    position = None
    kind = re.escape(steps[0][1].text("kind") or "") if steps else ""
    start = match.start() if kind and (match := re.search(rf"(?m)^kind: *{kind}\b", text)) else 0
    start = text.rfind("\n---", 0, start) + 1
    for step, _ in steps:
        if step and (
            match := re.compile(rf"(?m)^[ -]*({re.escape(str(step))}):").search(text, start)
        ):
            start = match.start(1)
            position = str(file), text.count("\n", 0, start) + 1, start - match.start() + 1
    return position
