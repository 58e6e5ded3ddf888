"""Reads the lint baselines of earlier releases."""

from __future__ import annotations

from typing import Any

_REFUSALS = ("helm failed;", "kustomize failed;", "kubectl failed;")


def refused_folders(stored: dict[str, Any]) -> list[str]:
    """Returns the folders that a program refused. A release without LNT-121 listed them as skipped."""
    return [e["path"] for e in stored.get("skipped", ()) if e["reason"].startswith(_REFUSALS)]
