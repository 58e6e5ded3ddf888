"""Finds the version of a chart from which an upgrade starts."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.charts.chart_selection import changed_files
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.git.git_history import Repository
from pytest_k8sha.systems.helm.releases import (
    chart_file,
    chart_inputs,
    downloads,
    folders,
    git_charts,
    sources,
)

if TYPE_CHECKING:
    from pytest_k8sha.systems.helm.releases.configuration import Chart

_VERSION = re.compile(r"[<>=~^ ]*v?\d[\w.+*<>=~^|, -]*")
"""A version, or a range of versions."""
_WITH_VERSION = re.compile(rf"(.*[^/]/[^/@]+)@({_VERSION.pattern})")
_TAG_OR_DIGEST = re.compile(r"[:@][^/]*$")
_FULL_COMMIT = re.compile(r"[0-9a-f]{40,64}")


@dataclass(frozen=True)
class Previous:
    """The previous version, or why there is none. One from Git also has its ``revision``."""

    chart: Chart | None = None
    why_none: str = ""
    revision: git_charts.Revision | None = None


@dataclass(frozen=True, kw_only=True)
class Finder:
    """Finds the previous version of the chart ``new``, which the user named as ``reference``."""

    reference: str
    path: Path | None
    """The user's folder or package; None for a published chart."""
    new: Chart
    repo: str
    folder: Path
    search: Sequence[Path]
    files: Sequence[Path]
    """The user's values files. A change in one of them is a change to test."""

    def default(self) -> Previous:
        """Returns the chart on the main branch, or else in the last tag in which it differs."""
        if self.path and self.repo:
            return self._resolve(self.new.name, repo=self.repo)
        if self.path is None or not self.path.is_dir():
            return Previous(why_none="no previous version of this package is specified")

        repository = Repository.around(self.path)
        if repository is None:
            return Previous(
                why_none="the chart is not in a Git repository, and no previous version is specified"
            )
        return self._from_history(repository, self.path)

    def named(self, previous: str | Path) -> Previous:
        """Returns the version that the user named. Raises `UsageError`."""
        text = str(previous)

        # A branch can have the name of a folder or file that is no chart.
        path = sources.local_path(previous, self.search)
        if path and (chart_file.is_chart(path) or path.name.endswith((".tgz", ".tar.gz"))):
            chart = sources.resolve(previous, self.folder, search=self.search)
            return Previous(replace(chart, origin=chart.origin or folders.shown(path)))

        if _VERSION.fullmatch(text) and (self.repo or self.path is None):
            return self._published_version(text)

        if self.path and self.path.is_dir() and not downloads.is_url(text):
            repository = Repository.around(self.path)
            if repository and repository.commit(text):
                name = text[:8] if _FULL_COMMIT.fullmatch(text) else text
                return self._at(repository, self.path, name, text)

        match = _WITH_VERSION.fullmatch(text)
        reference, version = match.groups() if match else (text, "")
        if downloads.is_url(reference) or downloads.is_in_repository(reference):
            return self._resolve(reference, version=version)

        raise UsageError(
            "the previous version does not exist",
            value=text,
            remedy="name a Git revision, the folder of a chart, a package, a URL, oci://HOST/NAME@VERSION, or"
            f" REPO/NAME@VERSION after `helm repo add`; in a shallow clone, {git_charts.FETCH_REMEDY}",
        )

    def _published_version(self, version: str) -> Previous:
        reference = self.new.name if self.path else self.reference
        if reference.startswith("oci://"):
            reference = _TAG_OR_DIGEST.sub("", reference)
        return self._resolve(reference, version=version, repo=self.repo)

    def _resolve(self, reference: str, *, version: str = "", repo: str = "") -> Previous:
        return Previous(sources.resolve(reference, self.folder, version=version, repo=repo))

    def _from_history(self, repository: Repository, path: Path) -> Previous:
        paths = [*chart_inputs.paths(path), *self.files]
        main = repository.branch_point()
        if main is None:
            _require_history(repository, "the commit at which HEAD left the main branch")
        elif changed_files(repository, main[1], paths):
            return self._at(repository, path, *main)

        for tag, commit in repository.tags(paths):
            if changed_files(repository, commit, paths):
                return self._at(repository, path, tag, commit)

        _require_history(repository, "a tag with an earlier version of the chart")
        if main is None:
            return Previous(
                why_none="there is no main branch, and no tag has another version of this chart"
            )
        return Previous(why_none=f"neither {main[0]} nor a tag has another version of this chart")

    def _at(self, repository: Repository, path: Path, name: str, commit: str) -> Previous:
        revision = git_charts.Revision(repository, commit, self.folder)
        copy = revision.chart(path)
        if copy is None:
            return Previous(why_none=f"{name} does not have this chart")

        with revision.naming_files(name):
            chart = sources.from_folder(copy, self.folder, name, spare=self.new.path)
        return Previous(chart, revision=revision)


def _require_history(repository: Repository, missing: str) -> None:
    """Raises `UsageError` in a shallow clone. A run without the upgrade would pass for the wrong reason."""
    if repository.is_shallow():
        raise UsageError(
            f"the clone is shallow, and lacks {missing}",
            value=str(repository.root),
            remedy=f"{git_charts.FETCH_REMEDY}, or name the previous version",
        )
