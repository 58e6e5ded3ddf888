"""Implements the verify step: runs pytest as a child process that joins the drill's run
(`pytest_k8sha.plugin.drill_step`)."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands, processes
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.drills.context import Context, Outcome
from pytest_k8sha.faults.chaos.spec import text_of
from pytest_k8sha.rules.judge import Judge

if TYPE_CHECKING:
    from pytest_k8sha.drills.spec import Step

GRACE = 120.0
"""The grace period in seconds for an interrupted pytest to undo the faults of its checks."""


def verify(context: Context, step: Step, references: list[str]) -> Outcome:
    """Runs the tests. The step passes only if all of them ran and passed, since a skipped test verifies nothing."""
    folder = context.environment.folder.private / nonce("verify")
    folder.mkdir(mode=0o700)
    env = {
        name: value
        for name, value in os.environ.items()
        if name not in {"PYTEST_ADDOPTS", "PYTEST_CURRENT_TEST"}
    }
    argv = _command(context, step, references, folder)
    log = folder / "log"
    child = processes.start(
        argv, log=log, env=env, cwd=context.drill.path.parent, die_with_parent=True, detached=True
    )
    try:
        finished = context.wait(lambda: child.code is not None, step.timeout)
    finally:
        child.end(GRACE)

    if (folder / "record.jsonl").exists():
        for line in hash_chain.read(folder / "record.jsonl").lines:
            if line["kind"] == "result":
                context.recorder.append("result", line["data"])

    judge = Judge()
    outcomes = folder / "outcomes.jsonl"
    for name, verdict, reason in map(
        json.loads, outcomes.read_text().splitlines() if outcomes.exists() else ()
    ):
        if verdict in {Verdict.PASSED, Verdict.FAILED}:
            judge.that(verdict == Verdict.PASSED, name, seen=reason, code="test-failed")
        else:
            judge.inconclusive(name, f"{verdict}: {reason}")

    if not finished:
        judge.inconclusive("pytest", f"it did not end within {text_of(step.timeout)}")
    elif child.code:
        output = context.recorder.redactor.text(log.read_text(errors="replace")).strip()[-400:]
        judge.inconclusive("pytest", f"it ended with exit code {child.code}: {output}")

    verdict, reason = judge.conclude()
    count = len(judge.findings)
    summary = f"{count} of {count} tests passed" if verdict is Verdict.PASSED else reason
    return Outcome(summary, verdict, {"tests": references})


def _command(context: Context, step: Step, references: list[str], folder: Path) -> list[str]:
    drill = context.drill
    environment = context.environment
    argv = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "--tb=line",
        "-p",
        "pytest_k8sha.plugin.drill_step",
    ]
    argv += [f"--k8sha-outcomes={folder / 'outcomes.jsonl'}", f"--k8sha-impact={drill.impact}"]
    # The project's addopts could deselect tests, start workers or name other clusters.
    argv += ["-o", "addopts=", "-o", f"cache_dir={folder / 'cache'}"]
    if any(reference in drill.check_nodes for reference in references):
        argv.append("--import-mode=importlib")
    if all(reference in drill.check_nodes for reference in references):
        (folder / "pytest.ini").write_text("[pytest]\n")
        argv += ["-c", str(folder / "pytest.ini"), "-p", "no:hypothesispytest"]
        argv += [f"--confcutdir={bundled('suites')}", f"--rootdir={bundled('suites').parent}"]

    if drill.clusters:
        (folder / "fleet.json").write_text(
            environment.fleet_spec(step.cluster).model_dump_json(exclude_unset=True)
        )
        argv += [
            f"--k8sha-fleet={folder / 'fleet.json'}",
            f"--k8sha-join={environment.folder.path}",
        ]
        argv.append(f"--k8sha-record={folder / 'record.jsonl'}")
    if step.namespace:
        argv.append(f"--k8sha-namespace={step.namespace}")

    return argv + commands.argv(
        "{}", [drill.check_nodes.get(reference, reference) for reference in references]
    )
