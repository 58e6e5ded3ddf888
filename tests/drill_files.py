"""Drill files for tests."""

from __future__ import annotations

from textwrap import dedent
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

HEAD = "scenario: a test\npeople: {operator: Ada, witness: 李伟, approver: Carla}\n"


def drill_file(folder: Path, body: str, name: str = "test") -> Path:
    """A drill with the required head; ``body`` begins in line 3."""
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"{name}.drill.yaml"
    path.write_text(HEAD + dedent(body).lstrip("\n"), encoding="utf-8")
    return path
