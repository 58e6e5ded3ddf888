"""Refuses a generated index that no longer matches the declarations in a checkout.

A declaration can use constants and functions of any module, so only the generator can tell whether an index is
current. That takes seconds. It therefore runs only if a source file has changed since the index was last found to be
current, which a stamp in ``__pycache__`` records. An installed package has no generator, and verifies nothing.
"""

from __future__ import annotations

import os
import sys
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path

from pytest_k8sha.core.errors import EnvironmentFailure

ROOT = Path(__file__).resolve().parents[2]
GENERATOR = "ci/generators/check_index.py"
STALE = 4
"""The exit code of the generator's ``--check`` for an index that is out of date."""

_SOURCE_FOLDERS = ("pytest_k8sha", "suites", "fixtures/mutants")
_SOURCE_SUFFIXES = (".py", ".yaml", "_index.json")
_TIMEOUT = 300.0

EXEMPT: set[Path] = set()
"""The indexes that this process is generating. The generator imports modules that read the outdated ones."""


def require_current(index: Path) -> None:
    """Raises `EnvironmentFailure` if this is a checkout, and the generator would write another ``index``."""
    if index in EXEMPT or not (ROOT / GENERATOR).exists():
        return

    problem = _problem_with(index)
    if problem:
        raise EnvironmentFailure(problem, remedy=f"run `python ci/docs --no-site` in {ROOT}")


@cache
def _problem_with(index: Path) -> str:
    """Returns why the index cannot be used; empty if it is current. Cached, since every file of the suites asks."""
    # Such as a checkout in a container image. Without a stamp, every command would run the generator.
    if not os.access(index.parent, os.W_OK):
        return ""

    stamp = index.parent / "__pycache__" / f"{index.stem}.stamp"
    fingerprint = _fingerprint()
    if _has_text(stamp, fingerprint):
        return ""

    from filelock import FileLock  # most commands never get here

    # Of several workers, one runs the generator, and the others then find its stamp.
    with ExitStack() as stack:
        with suppress(OSError):  # without the lock, the work is only repeated
            stamp.parent.mkdir(exist_ok=True)
            stack.enter_context(FileLock(stamp.with_suffix(".lock"), timeout=_TIMEOUT))
        if _has_text(stamp, fingerprint):
            return ""

        problem = _compare_with_generator(index)
        if not problem:
            with suppress(OSError):
                stamp.write_text(fingerprint)
        return problem


def _has_text(path: Path, text: str) -> bool:
    try:
        return path.read_text() == text
    except OSError:
        return False


def _compare_with_generator(index: Path) -> str:
    """Runs the generator in a process of its own, so that this one does not import every check."""
    from pytest_k8sha.core.network import api_only  # most commands never get here
    from pytest_k8sha.core.runtime import processes  # most commands never get here

    search_path = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
    with api_only.exempt():
        done = processes.run(
            [sys.executable, ROOT / GENERATOR, "--check", index.name],
            env={**os.environ, "PYTHONPATH": search_path, "PYTHONSAFEPATH": "1"},
            timeout=_TIMEOUT,
            check=False,
        )
    if done.code == 0:
        return ""
    if done.code == STALE:
        return f"{index.name} is out of date: a check, a lint rule or a mutant has changed"

    error = done.stderr.strip().rpartition("\n")[2]
    return f"{index.name} cannot be verified, because its generator fails: {error}"


@cache
def _fingerprint() -> str:
    """Returns a text that changes if a source file is added, removed or saved."""
    files: list[str] = []
    for folder in _SOURCE_FOLDERS:
        files.extend(_describe_files(str(ROOT / folder)))

    listing = "\n".join(sorted(files))
    return str(zlib.crc32(os.fsencode(listing)))


def _describe_files(folder: str) -> Iterator[str]:
    """Yields the path, modification time and size of each source file below a folder."""
    with os.scandir(folder) as entries:
        for entry in entries:
            # Editors keep hidden lock files next to the source.
            if entry.name.startswith((".", "__pycache__")):
                continue

            if entry.is_dir(follow_symlinks=False):
                yield from _describe_files(entry.path)
            elif entry.name.endswith(_SOURCE_SUFFIXES):
                status = entry.stat()
                yield f"{entry.path} {status.st_mtime_ns} {status.st_size}"
