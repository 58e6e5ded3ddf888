"""Implements the verify step: runs pytest as a child process that joins the drill's run
(`pytest_k8sha.drills.plugin.drill_step`)."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.pytest_command import (
    HTML_PLUGINS,
    HYPOTHESIS_PLUGIN,
    disable_plugins,
    inherited_environment,
    k8sha_options,
    pytest_command,
)
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.drills.context import Context, StepOutcome

if TYPE_CHECKING:
    from pytest_k8sha.drills.spec import DrillStep

GRACE = 120.0
"""The grace period in seconds for an interrupted pytest to undo the faults of its checks."""

_RECORD = "record.jsonl"
_OUTCOMES = "outcomes.jsonl"


def verify(context: Context, step: DrillStep, references: list[str]) -> StepOutcome:
    """Runs the tests. The step passes only if all of them ran and passed, since a skipped test verifies nothing."""
    folder = context.environment.folder.private / nonce("verify")
    folder.mkdir(mode=0o700)
    log = folder / "log"

    child = processes.start(
        _command(context, step, references, folder),
        log=log,
        env=inherited_environment(),
        cwd=context.drill.path.parent,
        die_with_parent=True,
        detached=True,
    )
    try:
        finished = context.wait(lambda: child.code is not None, step.timeout)
    finally:
        child.end(GRACE)

    _copy_results(folder / _RECORD, context)
    judge = _judge_tests(folder / _OUTCOMES)
    if not finished:
        judge.inconclusive("pytest", f"it did not end within {text_of(step.timeout)}")
    elif child.code:
        output = context.recorder.redactor.text(log.read_text(errors="replace")).strip()
        judge.inconclusive("pytest", f"it ended with exit code {child.code}: {output[-400:]}")

    verdict, reason = judge.conclude()
    count = len(judge.findings)
    summary = f"{count} of {count} tests passed" if verdict is Verdict.PASSED else reason
    return StepOutcome(summary, verdict, {"tests": references})


def _copy_results(record: Path, context: Context) -> None:
    """Appends the results in pytest's record to that of the drill."""
    if not record.exists():
        return

    for line in hash_chain.read(record).lines:
        if line["kind"] == "result":
            context.recorder.append("result", line["data"])


def _judge_tests(outcomes: Path) -> Judge:
    """Returns a judge with a finding for each line that `drills.plugin.drill_step` wrote."""
    judge = Judge()
    if not outcomes.exists():
        return judge

    for line in outcomes.read_text().splitlines():
        name, verdict, reason = json.loads(line)
        if verdict in {Verdict.PASSED, Verdict.FAILED}:
            judge.that(verdict == Verdict.PASSED, name, seen=reason, code="test-failed")
        else:
            judge.inconclusive(name, f"{verdict}: {reason}")
    return judge


def _command(context: Context, step: DrillStep, references: list[str], folder: Path) -> list[str]:
    """Returns pytest's command line, and writes the files that it names into ``folder``."""
    drill = context.drill
    arguments = ["-q", "--tb=line"]
    arguments += k8sha_options(outcomes=folder / _OUTCOMES, impact=drill.impact)
    # The project's addopts could deselect tests, start workers or name other clusters.
    arguments += ["-o", "addopts=", "-o", f"cache_dir={folder / 'cache'}"]

    are_checks = [reference in drill.check_nodes for reference in references]
    if any(are_checks):
        arguments.append("--import-mode=importlib")

    # The user's own tests need the configuration of their project.
    ini = None
    rootdir = None
    if all(are_checks):
        ini = folder / "pytest.ini"
        ini.write_text("[pytest]\n")
        rootdir = bundled("suites").parent
        arguments += disable_plugins(HYPOTHESIS_PLUGIN, *HTML_PLUGINS)

    if drill.clusters:
        fleet_file = folder / "fleet.json"
        fleet = context.environment.fleet_spec(step.cluster)
        fleet_file.write_text(fleet.model_dump_json(exclude_unset=True))
        arguments += k8sha_options(
            fleet=fleet_file, join=context.environment.folder.path, record=folder / _RECORD
        )
    if step.namespace:
        arguments += k8sha_options(namespace=step.namespace)

    tests = [drill.node_id(reference) for reference in references]
    arguments += commands.argv("{}", tests)
    return pytest_command(
        arguments,
        plugins=["pytest_k8sha.drills.plugin.drill_step"],
        suites_ini=ini,
        rootdir=rootdir,
    )
