"""Reads the lint baselines of earlier releases."""

from __future__ import annotations


def is_refused_folder(reason: str) -> bool:
    """Whether the linter skipped a folder because a program refused it, in a release without LNT-121."""
    return reason.startswith(("helm failed;", "kustomize failed;", "kubectl failed;"))
