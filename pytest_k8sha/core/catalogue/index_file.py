"""The index of the bundled checks, which lets a command start without importing them.

A wheel contains the index. A checkout builds it on first use, and again after a source file has changed. It keeps the
result in ``__pycache__``, as Python does with bytecode.
"""

from __future__ import annotations

import json
import os
import sys
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path
from typing import Any, TypedDict, cast

from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.settings import bundled

BUILDER = "pytest_k8sha.checks.index_builder"
"""The module that prints the index. It imports every check, so it runs in a process of its own."""

IN_WHEEL = Path(__file__).resolve().with_name("index.json")

_CACHE = IN_WHEEL.with_name("__pycache__")
_PACKAGE = IN_WHEEL.parents[2]
_TIMEOUT = 300.0


class Index(TypedDict):
    """What is known about the bundled checks and lint rules, by id. It has nothing of third-party systems."""

    checks: dict[str, dict[str, Any]]
    """The declaration of each check, and ``MODULE:NAME`` of its function."""
    nodes: dict[str, str]
    """The node id of each check, relative to ``suites/`` and in the order of a run."""
    mutants: dict[str, list[str]]
    lint_rules: dict[str, dict[str, Any]]


@cache
def read() -> Index:
    """Returns the index, which all callers share. Raises `EnvironmentFailure` if a checkout cannot build it."""
    text = IN_WHEEL.read_text("utf-8") if IN_WHEEL.exists() else _cached_or_built()
    return cast("Index", json.loads(text))


def build() -> str:
    """Returns the text of the index for the current source files. That takes seconds."""
    from pytest_k8sha.core.network import api_only  # most commands never get here
    from pytest_k8sha.core.runtime import processes  # most commands never get here

    search_path = os.pathsep.join(
        filter(None, [str(_PACKAGE.parent), os.environ.get("PYTHONPATH")])
    )
    with api_only.exempt():
        done = processes.run(
            [sys.executable, "-P", "-m", BUILDER],
            env={**os.environ, "PYTHONPATH": search_path},
            timeout=_TIMEOUT,
            check=False,
        )

    if done.code != 0:
        error = done.stderr.strip().rpartition("\n")[2]
        raise EnvironmentFailure(
            f"the index of the checks cannot be built: {error}",
            remedy=f"see the error with `python -m pytest_k8sha.checks.index_builder` in {_PACKAGE.parent}",
        )
    return done.stdout


def _cached_or_built() -> str:
    # The builder would otherwise wait for itself.
    main = getattr(sys.modules["__main__"], "__spec__", None)
    if main and main.name == BUILDER:
        raise RuntimeError("a module that the checks import reads the index while it is imported")

    path = _CACHE / f"index.{_fingerprint()}.json"
    with suppress(OSError):
        return path.read_text("utf-8")

    from filelock import FileLock  # most commands never get here

    from pytest_k8sha.core import files

    # Of several workers, one builds the index, and the others then find it.
    with ExitStack() as stack:
        with suppress(OSError):  # without the lock, the work is only repeated
            _CACHE.mkdir(exist_ok=True)
            stack.enter_context(FileLock(_CACHE / "index.lock", timeout=_TIMEOUT))
        with suppress(OSError):
            return path.read_text("utf-8")

        text = build()
        with suppress(OSError):  # in a read-only checkout, each process builds its own
            for outdated in _CACHE.glob("index.*.json"):
                outdated.unlink()
            files.write(path, text, mode=0o644)
        return text


def _fingerprint() -> int:
    """Returns a number that changes if a source file is added, removed or saved.

    It covers all of them, because a declaration can use the constants of any module.
    """
    files: list[str] = []
    for folder in (_PACKAGE, bundled("suites"), bundled("fixtures", "mutants")):
        files.extend(_describe_files(str(folder)))

    listing = "\n".join(sorted(files))
    return zlib.crc32(os.fsencode(listing))


def _describe_files(folder: str) -> Iterator[str]:
    """Yields the path, modification time and size of each source file below a folder."""
    with os.scandir(folder) as entries:
        for entry in entries:
            # Editors keep hidden lock files next to the source.
            if entry.name.startswith((".", "__pycache__")):
                continue

            if entry.is_dir(follow_symlinks=False):
                yield from _describe_files(entry.path)
            elif entry.name.endswith((".py", ".yaml")):
                status = entry.stat()
                yield f"{entry.path} {status.st_mtime_ns} {status.st_size}"
