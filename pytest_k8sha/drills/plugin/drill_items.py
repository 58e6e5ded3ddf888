"""Collects ``*.drill.yaml`` as tests."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive, K8shaError
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.drills import files
from pytest_k8sha.drills.conclusion import describe
from pytest_k8sha.drills.runner import Runner
from pytest_k8sha.plugin import session as sessions

if TYPE_CHECKING:
    from pytest_k8sha.drills.drill import Drill


class DrillFile(pytest.File):
    """A drill file. An invalid file is a collection error, so no drill starts."""

    def collect(self) -> Iterator[pytest.Item]:
        option = self.config.option
        session = sessions.of(self.config)
        # Only clusters on the command line replace those of the drill.
        overrides = None
        if session and (option.k8sha_cluster or option.k8sha_fleet):
            overrides = session.spec.clusters

        try:
            drill = files.load(self.path, overrides)
        except K8shaError as error:
            raise self.CollectError(str(error)) from error

        if overrides and option.k8sha_fleet:
            drill.fleet_override = self.config.invocation_params.dir / option.k8sha_fleet
        yield DrillItem.from_parent(self, name=drill.name, drill=drill)


class DrillItem(pytest.Item):
    """A test that passes if its drill passes. Each drill has its own run, record and report."""

    def __init__(self, *, drill: Drill, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.drill = drill
        limit = self.config.option.k8sha_impact or self.config.getini("k8sha_impact")
        if limit and drill.impact > Impact.parse(limit):
            self.add_marker(
                pytest.mark.skip(
                    f"not evaluated: the drill needs {drill.impact}, the run allows {limit}"
                )
            )

        captures_output = self.config.getoption("capture", "no") != "no"
        asks_questions = any(step.manual for _, step in drill.planned_steps())
        if drill.spec.held:  # each session would add another record of the same tabletop
            reason = "not evaluated: the tabletop was already held; `k8sha drill run` records it"
            self.add_marker(pytest.mark.skip(reason))
        elif captures_output and asks_questions:
            reason = "not evaluated: the drill has manual steps; -s shows their questions"
            self.add_marker(pytest.mark.skip(reason))

    def runtest(self) -> None:
        out = self.config.invocation_params.dir / (self.config.option.k8sha_out or "k8sha-out")
        runner = Runner(self.drill, out, print)
        try:
            result = runner.run()
        except K8shaError as error:
            # Like a test whose cluster does not start, the drill has shown nothing.
            if isinstance(error, (EnvironmentFailure, Inconclusive)):
                self._record_verdict(Verdict.INCONCLUSIVE, str(error))
            raise pytest.fail.Exception(str(error), pytrace=False) from None

        if runner.interrupted.is_set():
            raise KeyboardInterrupt

        self.user_properties += [
            (name, describe(objective)) for name, objective in result.objectives.items()
        ]
        self._record_verdict(result.verdict, result.end.reason)
        self.user_properties.append(("record", str(result.records[0].path)))
        for leftover in result.end.leftovers:
            self.warn(pytest.PytestWarning(f"remains: {leftover}"))

        if result.verdict is not Verdict.PASSED:
            lines = [f"{result.verdict}: {result.end.reason}", *result.end.diagnosis_lines]
            pytest.fail("\n".join(lines), pytrace=False)

    def _record_verdict(self, verdict: Verdict, reason: str) -> None:
        """The terminal and JUnit XML take the verdict from these properties."""
        self.user_properties += [("k8sha.verdict", str(verdict)), ("k8sha.reason", reason)]

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, f"drill {self.name}"
