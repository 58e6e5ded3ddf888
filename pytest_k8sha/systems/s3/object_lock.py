"""Checks the lock of the newest backup in a bucket, and the mode of the locks.

The default retention of a bucket does not apply to existing objects, and an upload can override it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import DAY, HOUR
from pytest_k8sha.experiments.backups.buckets import Care, Item, Retention

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import ObjectStorePlan
    from pytest_k8sha.extension import Judge

UPLOAD_TIME = HOUR
"""Seconds by which a lock may be too short: a backup program calculates its end before the upload."""

_BYPASS = "GOVERNANCE mode: a user with s3:BypassGovernanceRetention, such as an administrator, can delete the backups"


def judge_locks(
    judge: Judge,
    plan: ObjectStorePlan,
    care: Care,
    newest: Item | None,
    lock: Retention | str | None,
) -> None:
    """``lock`` is that of the ``newest`` backup, the reason why it is unknown, or None if it was not read."""
    subject = f"{plan.name}: lock of the newest backup"
    if isinstance(lock, str):
        judge.inconclusive(
            subject, f"{lock}; reading it needs the permission s3:GetObjectRetention"
        )
    elif lock and newest:
        duration = lock.until - newest.modified
        state = (
            f"is locked in {lock.mode} mode for {duration / DAY:.1f} days"
            if lock.mode
            else "is not locked"
        )
        judge.that(
            bool(lock.mode) and duration + UPLOAD_TIME >= plan.retention,
            subject,
            seen=f"{newest.key} {state}, and the plan keeps backups for {plan.retention / DAY:g} days",
            remedy="check whether the backup program sets its own retention; the bucket's default applies only to new "
            "uploads, so extend the retention of existing backups",
            name=plan.name,
            code="backup-lock-too-short" if lock.mode else "backup-not-locked",
        )

    if "GOVERNANCE" not in {care.lock_mode, lock.mode if isinstance(lock, Retention) else ""}:
        return

    subject = f"{plan.name}: protection against privileged users"
    if plan.compliance_mode:
        remedy = "lock new backups in COMPLIANCE mode; no user can then delete them, or shorten the lock, until it ends"
        judge.failed(
            subject,
            seen=f"the lock is in {_BYPASS}",
            remedy=remedy,
            name=plan.name,
            code="governance-lock",
        )
    else:
        judge.skipped(
            subject, f"the lock is in {_BYPASS}; `compliance_mode: true` in the plan rejects that"
        )
