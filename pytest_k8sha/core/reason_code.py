"""Why a result is inconclusive or not evaluated, as data. A record stores it as ``reason_code``, next to ``reason``."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated, RequirementUnknown
from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding


class ReasonCode(StrEnum):
    FINDINGS = "findings"
    """The check ran to its end, and a subject was inconclusive or all were skipped."""
    REQUIREMENT_UNKNOWN = "requirement-unknown"
    """The user may not read whether the cluster meets a requirement of the check."""
    NEEDS_WRITE_ACCESS = "needs-write-access"
    """The check writes to the cluster, and the run or the cluster does not allow that."""
    NEEDS_DISRUPTION = "needs-disruption"
    """The check injects faults. The run may write to the cluster, but not disrupt it."""
    NEEDS_CLUSTERS = "needs-clusters"
    """The check needs more clusters than the run has."""
    NEEDS_RESTORE_PLAN = "needs-restore-plan"
    """No restore plan names the backup that the check reads."""
    NEEDS_REAL_CLUSTER = "needs-real-cluster"
    """The cluster is a copy, on which the check proves nothing."""
    NOT_REQUESTED = "not-requested"
    """The check needs a copy, or an option of `k8sha whatif`, that was not requested."""
    OTHER = "other"
    """An error ended the check, it does not apply, or it had no subject."""

    @classmethod
    def of(
        cls, verdict: Verdict, findings: Iterable[Finding], error: BaseException | None = None
    ) -> ReasonCode | None:
        """Returns the code for a verdict that `Judge.conclude` derived. A pass and a failure have none."""
        if verdict in {Verdict.PASSED, Verdict.FAILED}:
            return None
        if isinstance(error, RequirementUnknown):
            return cls.REQUIREMENT_UNKNOWN
        if isinstance(error, MissingPrerequisite):
            return cls(error.code)
        if error is None and any(finding.verdict is verdict for finding in findings):
            return cls.FINDINGS
        return cls.OTHER


class MissingPrerequisite(NotEvaluated):
    """Ends a check that needs something which the run does not have. Reports count such checks by ``code``."""

    def __init__(self, code: ReasonCode, problem: str, *, remedy: str | None = None) -> None:
        self.code = code
        super().__init__(problem, remedy=remedy)


def skip_code(error: BaseException) -> str:
    """Returns the code for a subject that is skipped because of an error. Empty unless a requirement is unknown."""
    return str(ReasonCode.REQUIREMENT_UNKNOWN) if isinstance(error, RequirementUnknown) else ""
