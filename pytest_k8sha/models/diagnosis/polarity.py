"""Tells from the type, status and reason of a condition whether it reports a failure.

kstatus defines ``Ready``, ``Stalled`` and ``Reconciling``. Other types have no declared polarity, so one counts only if
its name or its reason shows it. ``Active=False`` and ``Drifted=True``, for example, do not.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero

Condition = Mapping[str, Any]

SUMMARIES = ("Ready", "Available", "Healthy")
"""The types that describe an object as a whole."""
ADMITTED = "Admitted"
"""``False`` is a rejection in the status of a router, but normal for a job that waits in a queue."""

_ENDED = ("Complete", "Completed")
_NORMALLY_TRUE = frozenset(
    {
        *SUMMARIES, "Accepted", "Applied", "Established", "Installed", "NamesAccepted", "Programmed",
        "Reconciled", "ReconcileSuccess", "ResolvedRefs", "Succeeded", "Synced", "Valid",
    }
)  # fmt: skip
# A part that should work, such as ControlPlaneReady.
_PART = re.compile(r"(?!.*(Up(date|grade)|New)).+(Ready|Available|Healthy|Applied|Synced)")
_NORMALLY_FALSE = re.compile(
    r"(?!Not?[A-Z]).*(Stalled|Degraded|Fail(ed|ure|ing)|Error(s|ed)?|Pressure|Unavailable|Unhealthy|Problem|Deadlock)"
    r"|.*(Not|Partially)(Ready|Available|Healthy)|(Invalid|Failed|Corrupt).*|Frequent.*Restart|Read[oO]nlyFilesystem"
    r"|Conflicted|Dangling|Fallback|Orphan"
    # Expired alone is the normal end of a node or a backup, and ScaledDown is intended.
    r"|(?!.*Not?[A-Z])(.*(Lost|Unreachable|Corrupted|SplitBrain|BackOff)|.*(Cert|Licen[cs]e|Credential|Token).*Expired)"
    r"|NoQuorum|Down|Offline"
)
_FAILURE = re.compile(
    r"Fail(?!over|edOver|ingOver)|\bfailed|Err(or|[A-Z])|Invalid|DeadlineExceeded|(Rollout|Upgrade)Aborted"
)
# HasNoFatalError and ErrorNotDetected deny a failure. SecretNotFoundError and FailedNotVisible do not.
_NEGATION = re.compile(
    r"^Not?[A-Z]|Without|\b[Nn]ot? .*(?i:fail|err)"
    r"|Not?(?!Found|Ready|Such)(?=[A-Z]).*(Fail|Err|Invalid)"
    r"|Not(Detected|Observed|Reported|Seen)"
)
_INTENDED = re.compile(
    r"Paused|Suspend|Disabled|Stopped|Halted|Hibernat|Inactive|Idle|Scaled?(ToZero|Down)|NoTraffic|Completed|Finished"
    r"|Cancel|Superseded|Skipped|AsExpected|Not(Configured|Enabled|Required|Needed|Applicable)"
)
_PROGRESS = re.compile(
    r"Progress|Pending|Wait|Await|DependencyNotReady|MinimumReplicasUnavailable"
    r"|(Reconcil|Creat|Provision|Initializ|Start|Restart|Updat|Upgrad|Install|Deploy|Issu|Scal|Roll|Sync)ing"
)


def failed(conditions: Sequence[Condition]) -> list[Condition]:
    """Returns those conditions of one object that report a failure."""
    summary = healthy_summary(conditions)
    return [condition for condition in conditions if _is_failed(condition, summary)]


def failed_in_part(conditions: Sequence[Condition]) -> list[Condition]:
    """Like `failed`, for the conditions that one gateway, listener or router reports."""
    rejected = [c for c in conditions if c["type"] == ADMITTED and c.get("status") == "False"]
    return rejected or failed(conditions)


def healthy_summary(conditions: Sequence[Condition]) -> Condition:
    """Returns the condition which says that the object works as a whole; empty if there is none."""
    summaries = [condition for condition in conditions if condition["type"] in SUMMARIES]
    if summaries and all(condition.get("status") == "True" for condition in summaries):
        return summaries[0]
    return {}


def names_failure(word: object) -> bool:
    """Whether a reason or a phase, such as ``SyncFailed``, says that something went wrong."""
    text = str(word)
    return bool(_FAILURE.search(text)) and not _NEGATION.search(text)


def is_intended(word: str) -> bool:
    """Whether a reason or a phase, such as ``Suspended``, says that an object is not meant to work."""
    return bool(_INTENDED.search(word))


def normal_status(name: str) -> str:
    """Returns the status that a type of condition has on a healthy object. Empty if its name does not tell."""
    if _NORMALLY_FALSE.fullmatch(name):
        return "False"
    return "True" if name in _NORMALLY_TRUE or _PART.fullmatch(name) else ""


def shows_health(condition: Condition) -> bool:
    """Whether a condition is known to say that something works, or has worked."""
    name = condition["type"]
    expected = "True" if name in {*_ENDED, ADMITTED} else normal_status(name)
    return bool(expected) and condition.get("status") == expected


def is_in_progress(condition: Condition, conditions: Sequence[Condition]) -> bool:
    """Whether a failed condition only says that the controller has not finished."""
    reason = condition.get("reason", "")
    if condition["type"] == "Stalled" or names_failure(reason):
        return False
    if condition.get("status", "True") not in {"True", "False"} or _PROGRESS.search(reason):
        return True
    return any(c["type"] == "Reconciling" and c.get("status") == "True" for c in conditions)


def _is_failed(condition: Condition, summary: Condition) -> bool:
    name = condition["type"]
    # A condition without a status is listed only while it applies.
    status = condition.get("status", "True")
    reason = condition.get("reason", "")

    if name == "Reconciling" and status == "True":
        is_abnormal = not summary
    elif _NORMALLY_FALSE.fullmatch(name):
        is_abnormal = status == "True" and not _is_superseded(condition, summary)
    elif status == "True":
        is_abnormal = name in _ENDED and reason.endswith("Failed") and names_failure(reason)
    elif status != "False":
        is_abnormal = name in _NORMALLY_TRUE and not summary
    else:
        is_needed = name in _NORMALLY_TRUE or (not summary and bool(_PART.fullmatch(name)))
        # The reason of ErrorDetected=False may only repeat its type.
        denies_failure = names_failure(name) and name in reason
        is_abnormal = is_needed or (names_failure(reason) and not denies_failure)

    if not is_abnormal or condition.get("severity") == "Info":
        return False
    return names_failure(reason) or not is_intended(reason)


def _is_superseded(condition: Condition, summary: Condition) -> bool:
    """Whether the object became ready after a failure. Some operators never reset such a condition."""
    if condition["type"].startswith("Partially"):
        return bool(summary)
    if not names_failure(condition["type"]):
        return False

    failed_at = seconds_or_zero(condition.get("lastTransitionTime"))
    return 0 < failed_at < seconds_or_zero(summary.get("lastTransitionTime"))
