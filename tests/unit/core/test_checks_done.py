"""A command acts between the checks and the patches of its pytest process, and always waits for its end."""

import os
import sys
from contextlib import closing

import pytest

from pytest_k8sha.core.runtime import checks_done, processes

ANNOUNCES = """
import sys
from pathlib import Path
from pytest_k8sha.core.runtime import checks_done

log = Path(sys.argv[1])
log.write_text("checks ")
checks_done.announce()
log.write_text(log.read_text() + "patches")
"""


def run(script, log, action):
    with closing(checks_done.Listener()) as listener:
        code, _ = processes.interactive(
            [sys.executable, "-c", script, log],
            env=os.environ | {checks_done.VARIABLE: str(listener.descriptor)},
            pass_fds=[listener.descriptor],
            meanwhile=lambda: listener.wait(action),
        )
    return code


def test_the_patches_wait_for_the_list(tmp_path):
    log = tmp_path / "log"

    assert run(ANNOUNCES, log, lambda: log.write_text(log.read_text() + "list ")) == 0
    assert log.read_text() == "checks list patches"


def test_no_list_is_printed_if_pytest_ends_before_its_checks_do(tmp_path):
    assert run("raise SystemExit(3)", tmp_path / "log", pytest.fail) == 3


def test_an_error_in_the_list_is_raised_only_after_pytest_has_ended(tmp_path):
    def closed_output():
        raise BrokenPipeError

    with pytest.raises(BrokenPipeError):
        run(ANNOUNCES, tmp_path / "log", closed_output)

    assert (tmp_path / "log").read_text() == "checks patches"
