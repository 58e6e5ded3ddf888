"""Writes exceptions into their file, and keeps its comments, encoding and line ends."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from pytest_k8sha.core import files, limits, text_files, yaml_io
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.models.impact_analysis import documents
from pytest_k8sha.results.exceptions import Rule, read

HEAD = "# Problems and findings that are accepted until a date. `k8sha accept` adds to them.\nexceptions:\n"
_RENEWED = ("code", "targets", "reason", "owner", "until", "findings")


def add(path: Path, rules: Iterable[Rule]) -> None:
    """Adds exceptions to a file, which is created if missing. Updates the date, owner and reason of existing ones.

    Raises `FileProblems`, without writing, if the file is invalid, and `EnvironmentFailure` if it cannot be written.
    """
    existing = read(path) if path.exists() else []
    original = limits.read_bytes(path) if path.exists() else HEAD.encode()
    source = text_files.decode(original, path)
    line_end = re.search(r"\r\n?|\n", source)
    newline = line_end[0] if line_end else "\n"
    source = re.sub(r"\r\n?", "\n", source)
    if yaml_io.is_blank(source):
        source = "\n".join([*source.splitlines(), "exceptions:\n"])

    # Empty documents may surround the one with the exceptions.
    before, text, after = source.partition(documents.parse(path, source)[0].text)
    yaml = yaml_io.round_trip(text)
    document = yaml.load(text)
    if document["exceptions"] is None:
        document["exceptions"] = []
    for rule in rules:
        _add_or_renew(rule, document["exceptions"], existing)

    result = (before + yaml_io.dump_round_trip(yaml, document) + after).replace("\n", newline)
    _write(path, text_files.encoded_like(result, original))


def _add_or_renew(rule: Rule, entries: list[Any], existing: list[Rule]) -> None:
    """Adds an exception to the file's entries, or updates the one for the same finding.

    ``entries`` are the YAML nodes of the file, and ``existing`` the same exceptions as they were read.
    """
    data = rule.model_dump(exclude_defaults=True)
    data["until"] = rule.until.replace()  # a copy avoids a YAML alias
    if rule.check:
        data["cluster"] = rule.cluster  # required, even if it is empty

    for position, other in enumerate(existing):
        if rule.same_finding(other):
            entries[position].pop("findings", None)
            entries[position].update({name: data[name] for name in _RENEWED if name in data})
            return

    entries.append(data)
    existing.append(rule)


def _write(path: Path, content: bytes) -> None:
    """Writes the file, and keeps its mode and a symbolic link to it."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        mode = path.stat().st_mode & 0o777 if path.exists() else 0o644
        files.write(path.resolve(), content, mode=mode)
    except OSError as error:
        raise EnvironmentFailure(
            f"the exceptions cannot be written: {error.strerror}", value=str(path)
        ) from error
