"""Finds the charts in a folder, and tells which of them have changed."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.git.git_history import MAIN_BRANCHES, Repository
from pytest_k8sha.core.git.searched_folders import SKIPPED, is_searched
from pytest_k8sha.runs.inputs import OUT
from pytest_k8sha.systems.helm.releases import (
    chart_file,
    chart_inputs,
    downloads,
    git_charts,
    sources,
)

_BUILT = ("charts/*.tgz", "Chart.lock", "requirements.lock")
"""What ``helm dependency build`` writes."""


def expand(reference: str, repo: str = "") -> list[str | Path]:
    """Returns the charts at or below a folder, without their subcharts. Any other reference stays as it is."""
    top = sources.local_path(reference, repo=repo)
    if top is None or not top.is_dir():
        return [reference]

    charts: list[str | Path] = []
    for parent, subfolders, _ in os.walk(top):
        subfolders[:] = sorted(filter(is_searched, subfolders))
        if chart_file.is_chart(Path(parent)):
            charts.append(Path(parent))
            subfolders.clear()

    if not charts:
        skipped = ", ".join(sorted(SKIPPED))
        remedy = f"name the folder of a chart; hidden folders and these are not searched: {skipped}"
        raise UsageError(
            "there is no Chart.yaml in or below the folder", value=reference, remedy=remedy
        )
    return charts


class Changes:
    """What differs from a revision, by default the commit at which HEAD left the main branch.

    ``files`` are those that every chart is tested with. Git runs once for all charts of a repository.
    """

    def __init__(self, revision: str, files: Sequence[Path] = ()) -> None:
        self._revision = revision
        self._files = files
        self._changed: dict[Repository, set[Path]] = {}

    def affect(self, chart: str | Path) -> bool:
        """Returns whether a chart or one of the files has changed. Raises `UsageError`."""
        path = sources.local_path(chart)
        if path is None or not path.is_dir():
            remedy = "name a folder in a Git repository, or omit --changed"
            raise UsageError(
                "--changed needs the folder of a chart",
                value=downloads.public(str(chart)),
                remedy=remedy,
            )

        changed = self._in(git_charts.repository_of(path))

        # A misspelled file must not pass as unchanged. Planning reports it.
        if not all(file.exists() or (path / file).exists() for file in self._files):
            return True

        paths = [*chart_inputs.paths(path), *(file.resolve() for file in self._files)]
        return not changed.isdisjoint(paths)

    def _in(self, repository: Repository) -> set[Path]:
        """Returns the files that have changed, and the folders that contain them."""
        if repository not in self._changed:
            commit = _base(repository, self._revision)
            changed: set[Path] = set()
            for file in changed_files(repository, commit, [repository.root]):
                changed.update([file, *file.parents])
            self._changed[repository] = changed
        return self._changed[repository]


def changed_files(repository: Repository, commit: str, paths: Sequence[Path]) -> list[Path]:
    """Returns the files at or below the paths that differ between a commit and the work tree."""
    added = [file for file in repository.untracked(paths) if not _is_built(file)]
    return repository.changed_since(commit, paths) + added


def _is_built(file: Path) -> bool:
    """Returns whether Helm or an earlier run has written a file."""
    return OUT.name in file.parts or any(file.match(pattern) for pattern in _BUILT)


def _base(repository: Repository, revision: str) -> str:
    if revision:
        return git_charts.commit_of(repository, downloads.public(revision))

    branch_point = repository.branch_point()
    if branch_point is None:
        raise UsageError(
            "--changed finds no main branch that shares a commit with HEAD",
            allowed=MAIN_BRANCHES,
            remedy=f"name a revision with --from, or {git_charts.FETCH_REMEDY}",
        )
    return branch_point[1]
