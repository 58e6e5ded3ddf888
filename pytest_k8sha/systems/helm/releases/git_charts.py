"""Reads a chart at a Git revision, with the files that it needs from elsewhere in the repository."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from pytest_k8sha.core.errors import FileProblems, UsageError
from pytest_k8sha.core.git.git_history import Repository
from pytest_k8sha.systems.helm.releases import chart_file, chart_inputs, folders

FETCH_REMEDY = (
    "fetch the whole history (actions/checkout: `fetch-depth: 0`; GitLab: `GIT_DEPTH: 0`)"
)


def repository_of(chart: Path) -> Repository:
    """Returns the repository that has a chart. Raises `UsageError`."""
    repository = Repository.around(chart)
    if repository is None:
        remedy = "use a chart in a clone, or compare it with a folder or a package"
        raise UsageError(
            "the chart is not in a Git repository", value=folders.shown(chart), remedy=remedy
        )
    return repository


class Revision:
    """A revision whose files are copied on demand, because a repository can be much larger than a chart."""

    def __init__(self, repository: Repository, revision: str, folder: Path) -> None:
        self._repository = repository
        self._commit = commit_of(repository, revision)
        self._base = folders.new(folder)
        self._copied: list[Path] = []

    def chart(self, path: Path) -> Path | None:
        """Returns the copy of a chart of the work tree, also if it has moved since. None if it is new."""
        copy = self.copy(path)
        if chart_file.is_chart(copy):
            return copy
        if not chart_file.is_chart(path):
            return None

        name = chart_file.read(path).name
        deleted = self._repository.deleted_since(self._commit, chart_file.NAME)

        # A chart comes before a subchart of the same name.
        for file in sorted(deleted, key=lambda file: len(file.parts)):
            with suppress(FileProblems):
                if chart_file.read(self.copy(file).parent).name == name:
                    return self.copy(file.parent)
        return None

    def copy(self, path: Path) -> Path:
        """Returns where the copy of a file or folder is. It does not exist if the revision lacks it."""
        copy = self._mirror(path)
        if any(path.is_relative_to(copied) for copied in self._copied):
            return copy
        self._copied.append(path)

        root = self._repository.root
        if not path.is_relative_to(root):
            self._link_to_original(path)
            return copy

        written = self._repository.export(self._commit, path, self._mirror(root))
        for reference in list(chart_inputs.references(self._mirror(written))):
            target = Path(os.path.normpath(reference))
            if target.is_relative_to(self._base):
                self.copy("/" / target.relative_to(self._base))
        return copy

    @contextmanager
    def naming_files(self, name: str) -> Iterator[None]:
        """Makes the errors of the block name a copied file as Git does, such as ``main:shop/Chart.yaml``."""
        try:
            yield
        except FileProblems as error:
            prefix = f"{self._mirror(self._repository.root)}/"
            problems = [
                replace(item, path=item.path.replace(prefix, f"{name}:")) for item in error.problems
            ]
            raise FileProblems(problems) from None

    def _link_to_original(self, path: Path) -> None:
        """Provides a path outside the repository, which has no earlier version."""
        link = self._mirror(path)
        if path.exists() and not os.path.lexists(link):
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(path)

    def _mirror(self, path: Path) -> Path:
        # The copy keeps the absolute path, so that relative paths stay the same.
        return self._base.joinpath(*path.parts[1:])


def commit_of(repository: Repository, revision: str) -> str:
    """Returns the commit of a revision. Raises `UsageError`."""
    commit = repository.commit(revision)
    if not commit:
        remedy = f"name a commit, branch or tag; in a shallow clone, {FETCH_REMEDY}"
        raise UsageError(
            "the repository does not have this revision", value=revision, remedy=remedy
        )
    return commit
