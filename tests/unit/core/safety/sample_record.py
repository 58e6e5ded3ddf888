"""A stored record, and the problems that verifying a changed one finds."""

from __future__ import annotations

import io
import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from pytest_k8sha.core.safety import hash_chain

RECORD = Path(__file__).parents[2] / "data" / "lost-quorum" / "record.jsonl"
"""Of a drill on a real local cluster."""
LINES = RECORD.read_bytes().splitlines(keepends=True)
ANCHOR = (json.loads(LINES[-1])["hash"], len(LINES))


def problems(lines: list[bytes], *anchor: Any) -> list[str]:
    in_memory: Any = SimpleNamespace(open=lambda _, **_options: io.BytesIO(b"".join(lines)))
    return [str(problem) for problem in hash_chain.verify(in_memory, *anchor).problems]
