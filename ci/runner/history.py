"""What was tested of which state of the code, as git and this machine remember it."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from dataclasses import asdict, dataclass
from pathlib import Path

from pytest_k8sha.core.runtime import processes

SESSION = 8 * 3600
"""Seconds. Where nothing else tells which version was tested last, it is the newest that is so much older than this."""


@dataclass(frozen=True)
class Run:
    """A lane that passed. ``tree`` is git's name for all files as they were, ``words`` the command."""

    lane: str
    tree: str
    words: str
    seconds: float
    when: str


class History:
    """A file of runs outside of the checkout, one line of JSON each."""

    def __init__(self, file: Path) -> None:
        self._file = file
        lines = file.read_text().splitlines() if file.exists() else []
        self.runs = [Run(**json.loads(line)) for line in lines]

    def add(self, run: Run) -> None:
        self.runs.append(run)
        self._file.parent.mkdir(parents=True, exist_ok=True)
        with self._file.open("a") as file:
            file.write(json.dumps(asdict(run)) + "\n")

    def last(self, lane: str, words: str) -> Run | None:
        """The newest run of a lane; one of a part of it, by other words, does not count."""
        return next(
            (run for run in reversed(self.runs) if (run.lane, run.words) == (lane, words)), None
        )

    def trees(self, lane: str, words: str) -> list[str]:
        """Those on which a lane passed, the newest first."""
        return [run.tree for run in reversed(self.runs) if (run.lane, run.words) == (lane, words)]


def _git(folder: Path, *words: str, **env: str) -> str:
    """What git prints; empty when it refuses."""
    done = processes.run(
        ["git", *words], timeout=120, cwd=folder, env={**os.environ, **env}, check=False
    )
    return done.stdout.strip() if done.code == 0 else ""


def tree(folder: Path) -> str:
    """Git's name for the files of a checkout as they are, with what is not committed."""
    index = Path(_git(folder, "rev-parse", "--path-format=absolute", "--git-path", "index"))
    with tempfile.TemporaryDirectory() as place:
        own = Path(place) / "index"
        if index.is_file():
            shutil.copy(index, own)
        _git(folder, "add", "--all", GIT_INDEX_FILE=str(own))
        return _git(folder, "write-tree", GIT_INDEX_FILE=str(own))


def changed(folder: Path, since: str, now: str) -> list[str] | None:
    """The files that differ between two versions, each a commit or a tree; None where this clone does not know both."""
    versions = [
        _git(folder, "rev-parse", "--verify", "--quiet", f"{version}^{{tree}}")
        for version in (since, now)
    ]
    if not all(versions):
        return None
    files = _git(folder, "diff", "--name-only", "--no-renames", *versions).splitlines()
    # different trees differ in a file, or git failed.
    return files if files or versions[0] == versions[1] else None


def commits(folder: Path) -> int:
    """The number of commits in the history of the checkout."""
    return int(_git(folder, "rev-list", "--count", "HEAD") or 0)


def commit(folder: Path) -> str:
    """The abbreviated commit of the checkout, with ``-dirty`` if it has uncommitted changes."""
    return _git(folder, "describe", "--always", "--dirty", "--exclude=*")


def branch_point(folder: Path, revision: str = "") -> str:
    """Returns the commit at which the checkout left ``revision``, or an empty string if there is no such revision.

    The default is the main branch of the origin, or else the local one.
    """
    for candidate in [revision] if revision else ["origin/main", "main"]:
        base = _git(folder, "merge-base", "--end-of-options", "HEAD", candidate)
        if base:
            return base
    return ""


def landed(folder: Path) -> str:
    """The version that was tested last, as far as a clone can tell: where it left the main branch of its origin, else
    the newest commit from before this session's work."""
    head = _git(folder, "rev-parse", "HEAD")
    base = _git(folder, "merge-base", "HEAD", "origin/main")
    if base and base != head:
        return base
    moment = int(_git(folder, "log", "-1", "--format=%ct") or 0)
    return _git(folder, "rev-list", "-1", f"--min-age={moment - SESSION}", "HEAD")
