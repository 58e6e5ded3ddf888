"""Decides whether a result leaves subjects without a verdict."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.reason_code import ReasonCode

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
