"""Compares paths with the branches and tags of a Git repository, and copies single paths of a revision."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from pytest_k8sha.core.git.git_revision import SUBMODULE_MODE, git, write_entries

MAIN_BRANCHES = ("origin/HEAD", "origin/main", "main", "origin/master", "master")
_LINK_MODE = "120000"


@dataclass(frozen=True)
class Repository:
    """A work tree. All paths are absolute and without links. Its methods raise `ProgramFailed`."""

    root: Path

    @classmethod
    def around(cls, path: Path) -> Repository | None:
        """Returns the repository that contains a path, without running Git."""
        for folder in (path, *path.parents):
            if (folder / ".git").exists():
                return cls(folder)
        return None

    def is_shallow(self) -> bool:
        return git(self.root, "git rev-parse --is-shallow-repository").stdout.strip() == "true"

    def commit(self, revision: str) -> str:
        """Returns the commit of a revision; empty if there is none."""
        return self._object_ids([f"{revision}^{{commit}}"])[0]

    def branch_point(self) -> tuple[str, str] | None:
        """Returns the name of the main branch, and its last commit that HEAD contains."""
        commits = self._object_ids(MAIN_BRANCHES)
        existing = [name for name, commit in zip(MAIN_BRANCHES, commits, strict=True) if commit]
        if not existing:
            return None

        branch = existing[0]
        base = git(self.root, "git merge-base HEAD {}", branch, check=False).stdout.strip()
        if not base:
            return None

        if branch == "origin/HEAD":
            branch = git(self.root, "git rev-parse --abbrev-ref origin/HEAD").stdout.strip()
        return branch, base

    def tags(self, paths: Sequence[Path]) -> list[tuple[str, str]]:
        """Returns the name and the commit of the tags that HEAD contains, the latest first.

        Of the tags in which the paths are the same, it returns only the latest. A repository can have thousands.
        """
        if not self.commit("HEAD"):
            return []

        log = git(
            self.root,
            "git log --date-order --simplify-by-decoration --decorate=short --decorate-refs=refs/tags/"
            " --no-show-signature --format=%H,%D HEAD --",
        )
        tags = []
        for line in log.stdout.splitlines():
            commit, _, decorations = line.partition(",")
            names = [name for name in decorations.split(", ") if name.startswith("tag: ")]
            if names:
                tags.append((names[0].removeprefix("tag: "), commit))

        # The commit of a submodule is not an object of this repository, but the folder around it changes with it.
        relative = [
            path.parent if (self.root / path / ".git").exists() else path
            for path in self._relative(paths)
        ]
        ids = iter(
            self._object_ids([f"{commit}:./{path}" for _, commit in tags for path in relative])
        )
        latest: dict[tuple[str, ...], tuple[str, str]] = {}
        for tag in tags:
            content = tuple(next(ids) for _ in relative)
            latest.setdefault(content, tag)
        return list(latest.values())

    def changed_since(self, commit: str, paths: Sequence[Path]) -> list[Path]:
        """Returns the tracked files at or below the paths that differ between a commit and the work tree."""
        template = "git --literal-pathspecs diff -z --name-only --no-renames {} -- {}"
        return self._paths(template, commit, self._relative(paths))

    def untracked(self, paths: Sequence[Path]) -> list[Path]:
        """Returns the files at or below the paths that are neither tracked nor ignored."""
        template = "git --literal-pathspecs ls-files -z --others --exclude-standard -- {}"
        return self._paths(template, self._relative(paths))

    def deleted_since(self, commit: str, name: str) -> list[Path]:
        """Returns the files with this name that a commit has, and the work tree does not."""
        template = "git diff-index -z --name-only --diff-filter=D {} -- {}"
        return self._paths(template, commit, f":(glob)**/{name}")

    def export(self, commit: str, path: Path, copy: Path) -> Path:
        """Writes a file or folder of a commit to its place below ``copy``, and returns ``path``.

        If a parent of the path is a link or a submodule in that commit, it writes and returns that instead.
        """
        relative = path.relative_to(self.root)
        entries = git(
            self.root, "git --literal-pathspecs ls-tree -z -r {} -- {}", commit, relative
        ).stdout
        if entries:
            write_entries(entries, self.root, copy)
            return path

        for parent in relative.parents[:-1]:
            entry = git(
                self.root, "git --literal-pathspecs ls-tree -z {} -- {}", commit, parent
            ).stdout
            if entry.startswith((_LINK_MODE, SUBMODULE_MODE)):
                write_entries(entry, self.root, copy)
                return self.root / parent
        return path

    def _object_ids(self, names: Sequence[str]) -> list[str]:
        """Returns the id of each object; empty for one that does not exist."""
        lines = os.fsencode("".join(f"{name}\n" for name in names))
        answer = git(self.root, "git cat-file --batch-check=%(objectname)", stdin=lines)

        # For any other object, the line has the name and a status.
        return ["" if " " in line else line for line in answer.stdout.splitlines()]

    def _relative(self, paths: Sequence[Path]) -> list[Path]:
        """Returns the paths within the repository. Of a path in a submodule, it knows only the submodule."""
        result = []
        for path in paths:
            if path.is_relative_to(self.root):
                relative = path.relative_to(self.root)
                parents = reversed(relative.parents[:-1])
                submodules = (item for item in parents if (self.root / item / ".git").exists())
                result.append(next(submodules, relative))
        return result

    def _paths(self, template: str, *values: object) -> list[Path]:
        names = git(self.root, template, *values).stdout.split("\0")
        return [self.root / name for name in names if name]
