"""The pytest plugin for a drill's verify step. It joins the drill's run and writes the outcome of each test."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--k8sha-join", type=Path, help="the folder of the run whose clusters the tests use"
    )
    parser.addoption(
        "--k8sha-outcomes", type=Path, help="the file for name, verdict and reason of each test"
    )


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Outcomes(config.option.k8sha_outcomes), "k8sha-outcomes")


@dataclass(frozen=True)
class Outcomes:
    """Writes a line for each test, and for each module that was skipped as a whole."""

    path: Path

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped:
            self._write(report.nodeid, Verdict.NOT_EVALUATED, _reason(report))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        result = getattr(report, "k8sha", None)
        if result:
            self._write(result["check"] or report.nodeid, result["verdict"], result["reason"])
        elif report.skipped:
            self._write(report.nodeid, Verdict.NOT_EVALUATED, _reason(report))
        elif report.when == "call":
            self._write(report.nodeid, report.outcome, _reason(report))
        elif report.failed:
            self._write(report.nodeid, Verdict.INCONCLUSIVE, _reason(report))

    def _write(self, name: str, verdict: str, reason: str) -> None:
        with self.path.open("a") as file:
            file.write(json.dumps([name, verdict, reason]) + "\n")


def _reason(report: pytest.TestReport | pytest.CollectReport) -> str:
    """Returns the reason of a skip, or the first line of a failure."""
    if isinstance(report.longrepr, tuple):
        _path, _line, message = report.longrepr
        return message
    crash = getattr(report.longrepr, "reprcrash", None)
    return str(crash.message if crash else report.longreprtext).partition("\n")[0]
