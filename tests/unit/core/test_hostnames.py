"""A program gets its own host name where the system allows it, and `Program.hostname` says whether it did."""

from __future__ import annotations

import json
import socket
import sys
from pathlib import Path

import pytest

from pytest_k8sha.core.runtime import processes
from tests import no_unshare

START = """
import json, sys
from pathlib import Path
from pytest_k8sha.core.runtime import processes

log = Path(sys.argv[1])
command = [sys.executable, "-c", "import os; print(os.uname().nodename)"]
program = processes.start(command, log=log, hostname=sys.argv[2])
program.wait(60)
print(json.dumps({"reported": program.hostname, "seen": log.read_text().split(), "can": processes.can_set_hostname()}))
"""


def start_named(hostname: str, folder: Path, *prefix: str) -> dict[str, object]:
    command = [*prefix, sys.executable, "-c", START, folder / "log", hostname]
    return json.loads(processes.run(command, timeout=120).stdout)


def test_the_reported_name_is_the_one_that_the_program_sees(tmp_path: Path) -> None:
    result = start_named("member-1", tmp_path)

    if result["can"]:
        assert result == {"reported": "member-1", "seen": ["member-1"], "can": True}
    else:
        assert result == {"reported": None, "seen": [socket.gethostname()], "can": False}


@pytest.mark.skipif(
    not no_unshare.is_supported(), reason="the system calls of this machine are not known"
)
@pytest.mark.parametrize("system_call", ["unshare", "sethostname"])
def test_a_program_runs_once_if_its_name_is_refused(system_call: str, tmp_path: Path) -> None:
    """Containers refuse unshare. Ubuntu 24.04 creates the namespace, and then refuses sethostname."""
    result = start_named(
        "member-1", tmp_path, sys.executable, no_unshare.__file__, "--refuse", system_call
    )

    assert result == {"reported": None, "seen": [socket.gethostname()], "can": False}


def test_a_name_that_is_too_long_is_not_reported(tmp_path: Path) -> None:
    result = start_named("m" * 65, tmp_path)

    assert (result["reported"], result["seen"]) == (None, [socket.gethostname()])
