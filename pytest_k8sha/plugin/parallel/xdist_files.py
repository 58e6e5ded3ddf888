"""The files by which the processes of pytest-xdist share the fleet and the collected tests."""

from __future__ import annotations

import json
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

INPUT = "k8sha_rendezvous"
"""The key in xdist's ``workerinput`` under which a worker gets the path of the shared folder."""


MEETING = pytest.StashKey[str]()
"""The path of the shared folder, in the controller."""


FOLDER_DEADLINE = 1800.0
"""Seconds that a worker waits for the controller to create the fleet."""


def register(config: pytest.Config, folder: Path) -> None:
    """Lets `k8sha recover` remove the shared folder if the controller is killed."""
    from pytest_k8sha.core import temporary

    stack = ExitStack()
    stack.enter_context(temporary.registered(folder))
    config.add_cleanup(stack.close)


def collected(config: pytest.Config) -> dict[str, dict[str, Any]]:
    """In the controller: the tests of this plugin that a worker has collected, by their node ids."""
    path = Path(config.stash.get(MEETING, "-")) / "cases.json"
    cases: dict[str, dict[str, Any]] = json.loads(path.read_text()) if path.exists() else {}
    return cases


def run_folder(config: pytest.Config) -> Path:
    """In a worker: waits until the controller has created the fleet, and returns the run's folder."""
    from pytest_k8sha.core.errors import Inconclusive
    from pytest_k8sha.core.wait import eventually

    rendezvous = config.workerinput.get(INPUT)  # type: ignore[attr-defined]
    if not rendezvous:
        raise Inconclusive("this worker's controller runs without the plugin, so there is no fleet")

    path = Path(rendezvous) / "run"
    eventually(path.exists, what="the controller has created the fleet", timeout=FOLDER_DEADLINE)
    text = path.read_text()
    if text.startswith("!"):
        raise Inconclusive(text[1:])
    return Path(text)
