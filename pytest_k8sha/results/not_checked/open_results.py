"""Decides whether a result leaves subjects without a verdict."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.verdicts.judge import CONTROL

if TYPE_CHECKING:
    from pytest_k8sha.results.model import Result


def is_open(result: Result) -> bool:
    """Whether the check left any subject without a verdict, even if it failed. Accepted subjects do not count."""
    if result.inconclusive_accepted:
        return False
    if result.verdict is Verdict.FAILED:
        return bool(result.unfinished or result.subjects.get(Verdict.INCONCLUSIVE))
    if result.verdict is Verdict.NOT_EVALUATED:  # a revoked permission must not silence a check
        return _has_unknown_requirement(result)

    return result.verdict is Verdict.INCONCLUSIVE


def was_prevented(result: Result) -> bool:
    """Whether an error, a failed positive control or an unknown requirement kept a check from its subjects."""
    if not is_open(result):
        return False

    # A result that ran to its end has an empty text here, and not None.
    return result.unfinished != "" or has_failed_control(result)


def has_failed_control(result: Result) -> bool:
    """Whether the positive control of a check failed, so that the check proves nothing."""
    return any(f.subject == CONTROL for f in result.with_verdict(Verdict.INCONCLUSIVE))


def _has_unknown_requirement(result: Result) -> bool:
    """Whether a check was not evaluated because it could not be read whether a cluster meets a requirement."""
    if result.reason_code is ReasonCode.REQUIREMENT_UNKNOWN:
        return True

    has_skipped_all = result.reason_code is ReasonCode.FINDINGS
    if has_skipped_all and any(f.code == ReasonCode.REQUIREMENT_UNKNOWN for f in result.findings):
        return True

    # A user's test can pass on a text of `Capabilities.missing`, which has no code.
    if "it is unknown whether this cluster has it" not in result.reason:
        return False

    from pytest_k8sha.core.catalogue.check_index import bundled_checks

    return result.check not in bundled_checks()
