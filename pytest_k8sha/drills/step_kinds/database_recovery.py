"""Implements the recover step: the recovery of a database's backup on this machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.context import Context, StepOutcome
from pytest_k8sha.experiments.backups import plan, real_restores
from pytest_k8sha.systems.postgres.recovery.verdicts import find_backup

if TYPE_CHECKING:
    from pytest_k8sha.drills.spec import DrillStep, Recover


def recover(context: Context, step: DrillStep, source: Recover) -> StepOutcome:
    """Recovers the backup, and compares the result with the objectives of its restore plan."""
    drill = context.drill
    backup = find_backup(plan.load(drill.path.parent / source.plan), source.backup)
    cluster = context.environment.cluster(step.cluster) if drill.clusters else None
    deadline = clock.Deadline(step.timeout)

    def check_abort() -> None:
        context.check()
        if deadline.passed:
            problem = f"the recovery did not end within {text_of(step.timeout)}"
            raise Inconclusive(problem, remedy="raise `timeout` of the step")

    result = backup.recover(cluster, check_abort)
    context.check()

    failed = [finding for finding in result.findings if finding.is_failed]
    if failed:
        verdict = Verdict.FAILED
    elif result.restore.verdict is Verdict.PASSED:
        verdict = Verdict.PASSED
    else:
        verdict = Verdict.INCONCLUSIVE

    details = {"backup": result.restore.backup}
    if failed:
        details |= {"cause": failed[0].code, "remedy": failed[0].remedy}

    others = [finding for finding in result.findings if not finding.is_failed]
    summary = "; ".join(finding.seen for finding in (*failed, *others))
    return StepOutcome(summary, verdict, details, real_restores.step_fields([result.restore]))
