"""Lists the missing permissions that prevented checks from reaching a verdict, each once."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.core.verdicts.judge import described
from pytest_k8sha.results.threshold import is_open

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result

_FORBIDDEN = re.compile(r'User "([^"]+)" cannot (\w+) (?:resource|path) "([^"]+)"')
"""The message of the API server for a 403. Its Status has no fields for the user and the verb."""


def open_question(result: Result) -> str:
    """Returns why a result is incomplete."""
    findings = result.with_verdict(Verdict.INCONCLUSIVE)
    partly_accepted = result.unfinished == "" and any(finding.accepted for finding in findings)
    if result.verdict is not Verdict.FAILED and not partly_accepted:
        return result.reason

    open_subjects = (
        described(finding.subject, finding.seen) for finding in findings if not finding.accepted
    )
    return result.unfinished or next(open_subjects, "some subjects could not be checked")


class _Permission(NamedTuple):
    user: str
    verb: str
    resource: str

    def __str__(self) -> str:
        return f"{self.user} may not {self.verb} {self.resource}"

    @property
    def sensitive_action(self) -> str:
        """What it allows, if the role for a first look omits it on purpose. Empty otherwise."""
        if self.verb == "impersonate" and self.resource.isalnum():
            return "impersonate users"
        if self.verb in {"get", "list", "watch"} and self.resource == "secrets":
            return "read Secrets"
        return ""


def _missing_permission(result: Result) -> _Permission | None:
    match = _FORBIDDEN.search(open_question(result)) if is_open(result) else None
    return _Permission(*match.groups()) if match else None


def missing_right(result: Result) -> str:
    """Returns ``USER may not VERB RESOURCE`` if that is why a result is incomplete."""
    permission = _missing_permission(result)
    return str(permission) if permission else ""


class MissingPermission(NamedTuple):
    """What a user may not do, such as ``list nodes``, and the number of checks that need it."""

    user: str
    action: str
    checks: int


def permissions(model: ReportModel) -> list[MissingPermission]:
    """Returns the missing permissions, starting with the one that blocks the most checks."""
    missing = []
    for result in model.results:
        permission = _missing_permission(result)
        if permission:
            missing.append((permission, result.name))

    # The permissions that are omitted on purpose share one line for each user.
    actions = {permission.sensitive_action for permission, _ in missing} - {""}
    sensitive = " or ".join(sorted(actions))
    checks: dict[tuple[str, str], set[str]] = {}
    for permission, name in missing:
        action = f"{permission.verb} {permission.resource}"
        if permission.sensitive_action:
            action = sensitive
        checks.setdefault((permission.user, action), set()).add(name)

    counted = [MissingPermission(*key, len(names)) for key, names in checks.items()]
    return sorted(counted, key=lambda permission: (-permission.checks, permission))


def remedy(*missing: str) -> str:
    """Returns how to get a role with the permissions. Each text names one, such as ``list nodes``."""
    if any("impersonate" in text.split() for text in missing):
        return "`k8sha rbac --tenants FILE` prints the role"
    return "`k8sha rbac` prints the role"


def lines(model: ReportModel) -> list[str]:
    """Returns a heading and a line for each missing permission."""
    text = []
    missing = permissions(model)
    for user, action, checks in missing:
        text.append(f"  {user} may not {action}: {plural(checks, 'check')}")

    if not text:
        return []

    actions = [permission.action for permission in missing]
    return [f"missing permissions ({remedy(*actions)}):", *text]
