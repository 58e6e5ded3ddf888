"""Why a result is inconclusive or not evaluated, as data. A record stores it as ``reason_code``, next to ``reason``."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import RequirementUnknown
from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding


class ReasonCode(StrEnum):
    FINDINGS = "findings"
    """The check ran to its end, and a subject was inconclusive or all were skipped."""
    REQUIREMENT_UNKNOWN = "requirement-unknown"
    """The user may not read whether the cluster meets a requirement of the check."""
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
        if error is None and any(finding.verdict is verdict for finding in findings):
            return cls.FINDINGS
        return cls.OTHER


def skip_code(error: BaseException) -> str:
    """Returns the code for a subject that is skipped because of an error. Empty unless a requirement is unknown."""
    return str(ReasonCode.REQUIREMENT_UNKNOWN) if isinstance(error, RequirementUnknown) else ""
