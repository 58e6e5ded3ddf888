"""Runs the command `k8sha` for the tests of evidence packs."""

from __future__ import annotations

import shlex

from click.testing import CliRunner

from pytest_k8sha.cli.app import app


def k8sha(command: str, code: int = 0) -> str:
    outcome = CliRunner().invoke(app, shlex.split(command))
    assert outcome.exit_code == code, outcome.output
    return outcome.output
