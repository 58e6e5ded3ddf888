"""Decides which findings of the linter are new. Neither the file nor the line of an object identifies a finding."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.access.claims import Claim
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.upgrade import lint_baselines
from pytest_k8sha.lint.engine import source
from pytest_k8sha.lint.engine.finding import without_indexes
from pytest_k8sha.results.tracking import narrowing

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.linter import Result

_GRAVITIES = {"note": 0, "warning": 1, "error": 2}


@dataclass(frozen=True)
class Entry:
    """A finding as a baseline has it. ``name`` has the kind and name of its object, and the field or container."""

    rule: str
    name: str
    code: str
    path: str
    namespace: str | None
    """None if it has no object."""
    gravity: int
    """0 for a note, 1 for a warning, 2 for an error, and one more if it is an error and broken."""
    targets: tuple[str, ...] = field(default=(), compare=False)
    fingerprint: tuple[object, ...] = field(default=(), compare=False)
    """The position and the message of a finding without a field. Nothing else identifies it in a renamed file."""

    @staticmethod
    def of(data: dict[str, Any]) -> Entry:
        """Reads a finding of ``--format json``."""
        rule = str(data["rule"])
        field = data["field"]
        ref = data.get("object")
        # A lint rule is about a field. Of a check's field, only the name of the container counts.
        if rule.startswith("LNT-"):
            part = without_indexes(field)
        else:
            part = "".join(re.findall(r"\[name=.*?\]", field))

        name = f"{ref['kind']} {ref['name']} {part}" if ref else part
        namespace = ref.get("namespace", "") if ref else None
        code = str(data.get("code", ""))
        path = os.path.relpath(data["path"])
        targets = tuple(map(str, data.get("targets", ())))
        message = data.get("message", "").replace(data["path"], "")
        fingerprint = () if name else (data.get("line"), data.get("column"), message)
        return Entry(rule, name, code, path, namespace, _gravity(data), targets, fingerprint)

    def covers(self, other: Entry) -> bool:
        """Whether this earlier finding accounts for a later one of the same rule and name, which is then not new."""
        if other.gravity > self.gravity or not self._is_same_object(other):
            return False
        if narrowing.has_further_targets(other.targets, self.targets):
            return False
        if self.code == other.code:
            return True

        # A code can list values, such as the missing requests. Fewer of them are no new finding.
        earlier = Claim(self.name, self.code)
        later = Claim(other.name, other.code)
        return bool(narrowing.covering(later, [earlier], [later]))

    def _is_same_object(self, other: Entry) -> bool:
        # An overlay may have given the object another namespace.
        if self.path == other.path:
            return True

        # An object may have moved to another file.
        if self.namespace is not None:
            return self.namespace == other.namespace

        # A finding without an object has only its file, which may have been renamed.
        is_same_finding = other.namespace is None and self.fingerprint == other.fingerprint
        return is_same_finding and not os.path.lexists(self.path)


@dataclass(frozen=True)
class Baseline:
    """An earlier result. ``renderable`` names the charts and kustomizations that rendered. ``failed`` has the folders
    whose program failed, and that have no entry for that."""

    entries: list[Entry]
    renderable: set[str]
    failed: set[str] = field(default_factory=set)

    def mark_new(self, result: Result) -> None:
        """Marks each finding of a classified result as new or not."""
        refused_before = set()
        for name, finding in result.renderings.refused.items():
            if name.partition(" (")[0] in self.failed:
                refused_before.add(finding.position)

        marked = []
        for finding in compared(result.findings, self.entries):
            if finding.position in refused_before:
                finding = replace(finding, new=finding.expired)
            marked.append(finding)
        result.findings = marked


def load(path: Path) -> Baseline:
    """Reads what ``--format json`` wrote. Raises `UsageError`."""
    text = source.read(path)
    try:
        data = json.loads(text)
        entries = [Entry.of(finding) for finding in (*data["findings"], *data.get("accepted", ()))]
        failed = set(map(os.path.relpath, lint_baselines.refused_folders(data)))
        return Baseline(entries, {*data.get("renderable", ())}, failed)
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        remedy = "write it with `k8sha lint PATH --format json`, without --baseline"
        raise UsageError(
            "the baseline is not a result of the linter", value=str(path), remedy=remedy
        ) from error


def compared(findings: Sequence[LintFinding], baseline: Sequence[Entry]) -> list[LintFinding]:
    """Marks each finding as new or not. A finding whose exception has expired is new.

    An entry covers only one finding, so a mistake of one environment is new when it is copied to another.
    """
    unused = grouped(((entry.rule, entry.name), entry) for entry in baseline)
    new = {index: Entry.of(finding.as_dict()) for index, finding in enumerate(findings)}

    # Unchanged findings take their entries first, so that a copy in another file cannot take one.
    for exact in (True, False):
        for index, entry in list(new.items()):
            candidates = unused.get((entry.rule, entry.name), [])
            earlier = _first_covering(entry, candidates, exact=exact)
            if earlier:
                candidates.remove(earlier)
                del new[index]

    marked = []
    for index, finding in enumerate(findings):
        marked.append(replace(finding, new=index in new or finding.expired))
    return marked


def _gravity(data: dict[str, Any]) -> int:
    """Returns `Entry.gravity` for a finding of ``--format json``."""
    gravity = _GRAVITIES[data.get("own_severity", data["severity"])]
    # An error without the key "broken" counts as broken, so that it covers any later one.
    if data["severity"] == "error" and data.get("broken", True):
        gravity += 1
    return gravity


def _first_covering(entry: Entry, candidates: list[Entry], *, exact: bool) -> Entry | None:
    """With ``exact``, the earlier entry may differ only in its gravity."""
    for old in candidates:
        if exact and replace(old, gravity=entry.gravity) != entry:
            continue
        if old.covers(entry):
            return old
    return None
