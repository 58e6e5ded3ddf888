"""Writes exceptions into their file, and keeps its comments, encoding and line ends."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from pytest_k8sha.core import files, limits, yaml_io
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.yaml_io import encoding
from pytest_k8sha.disaster_recovery.continuity import documents
from pytest_k8sha.reports.exceptions import Rule, read

HEAD = "# Problems and findings that are accepted until a date. `k8sha accept` adds to them.\nexceptions:\n"


def add(path: Path, rules: Iterable[Rule]) -> None:
    """Adds exceptions to a file, which is created if missing. Updates the date, owner and reason of existing ones.

    Raises `FileProblems`, without writing, if the file is invalid, and `EnvironmentFailure` if it cannot be written.
    """
    existing = read(path) if path.exists() else []
    original = limits.read_bytes(path) if path.exists() else HEAD.encode()
    source = encoding.decoded(original)
    newline = match[0] if (match := re.search(r"\r\n?|\n", source)) else "\n"
    source = re.sub(r"\r\n?", "\n", source)
    # empty documents may surround it.
    before, text, after = source.partition(documents.parse(path, source)[0].text)
    yaml = yaml_io.round_trip(text)
    document = yaml.load(text)
    if document["exceptions"] is None:
        document["exceptions"] = []

    entries = document["exceptions"]
    for rule in rules:
        # A copy avoids a YAML alias.
        data = rule.model_dump(exclude_defaults=True) | {"until": rule.until.replace()}
        data |= {"cluster": rule.cluster} if rule.check else {}  # required, even if it is empty
        position = next((n for n, other in enumerate(existing) if rule.same_finding(other)), None)
        if position is None:
            entries.append(data)
            existing.append(rule)
        else:
            entries[position].pop("findings", None)
            renewed = "code", "targets", "reason", "owner", "until", "findings"
            entries[position].update({name: data[name] for name in renewed if name in data})

    result = (before + yaml_io.dumped(yaml, document) + after).replace("\n", newline)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        mode = path.stat().st_mode & 0o777 if path.exists() else 0o644
        files.write(path.resolve(), encoding.encoded_like(result, original), mode=mode)
    except OSError as error:
        raise EnvironmentFailure(
            f"the exceptions cannot be written: {error.strerror}", value=str(path)
        ) from error
