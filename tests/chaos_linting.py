"""Runs the linter of experiments on input that has no file."""

from __future__ import annotations

import json
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

from pytest_k8sha.lint.chaos.linter import Linter, fix_file


def lint_object(manifest, *, strict=False):
    """Returns the findings about one object. Their positions are meaningless; use ``field``."""
    return Linter(strict=strict).text(json.dumps(manifest, default=str), "manifest")


def fix(text):
    """Returns the ``text`` after ``--fix``, and the findings that were ``applied``."""
    with TemporaryDirectory() as folder:
        path = Path(folder, "experiment.yaml")
        path.write_bytes(text.encode())
        applied = fix_file(path)
        return SimpleNamespace(text=path.read_bytes().decode(), applied=applied)
