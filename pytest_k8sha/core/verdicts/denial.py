"""Attribution of denials: which authoriser or admission plugin denied a request, according to the server's message.
Other errors are not denials."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.assertions.blocks import required_contextmanager
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, RequestError

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Details
    from pytest_k8sha.core.verdicts.judge import Judge

RBAC = "RBAC"
ESCALATION = "escalation"
QUOTA = "quota"
UNSPECIFIED = "quota, unspecified request"
LIMITS = "LimitRange"
POD_SECURITY = "PodSecurity"
POLICY = "ValidatingAdmissionPolicy"
WEBHOOK = "webhook"
NODE = "NodeRestriction"
EXTERNAL_IPS = "DenyServiceExternalIPs"
NODE_SELECTOR = "PodNodeSelector"

ADMISSION = (POD_SECURITY, POLICY, WEBHOOK)
"""The plugins that evaluate the content of an object. Quotas and LimitRanges evaluate its size."""

_QUOTED = r'"(?P<name>(?:[^"\\]|\\.)*)"'

# Each pattern matches the start of a message without its `_FORBIDDEN_PREFIX`, such as "exceeded quota: compute,
# requested: ...". The group "name" becomes `Denial.name`.
_DENIAL_PATTERNS: tuple[tuple[str, re.Pattern[str]], ...] = (
    (RBAC, re.compile(rf"User {_QUOTED} cannot \S+ (?:resource|path) \"")),
    (
        ESCALATION,
        re.compile(rf"user {_QUOTED} .*is attempting to grant RBAC permissions not currently held"),
    ),
    (QUOTA, re.compile(r"exceeded quota: (?P<name>[\w.-]+)")),
    (UNSPECIFIED, re.compile(r"failed quota: (?P<name>[\w.-]+)")),
    (LIMITS, re.compile(r"\[?(?P<name>(?:maximum|minimum) [\w./-]+) usage per \w+ is ")),
    (LIMITS, re.compile(r"\[?(?P<name>[\w./-]+ max limit to request ratio) per \w+ is ")),
    (POD_SECURITY, re.compile(rf"violates PodSecurity {_QUOTED}")),
    (
        POLICY,
        re.compile(
            r"ValidatingAdmissionPolicy '(?P<name>[^']+)' with binding '[^']+' denied request"
        ),
    ),
    (WEBHOOK, re.compile(rf"admission webhook {_QUOTED} denied the request")),
    (NODE, re.compile(rf"node {_QUOTED} is not allowed to ")),
    (
        NODE_SELECTOR,
        re.compile(r"pod (?P<name>node label selector)(?: labels)? conflicts? with its namespace "),
    ),
    (EXTERNAL_IPS, re.compile(r"Use of (?P<name>external IPs) is denied by admission control")),
)

_FORBIDDEN_PREFIX = re.compile(r"^(?:[\w.-]+ (?:\"[^\"]*\" )?is )?forbidden: ")
"""The prefix that the API server adds to the message of the denying plugin."""

_POLICY_CODES = frozenset({401, 403, 413, 422})
"""By ``spec.validations[].reason``: Unauthorized, Forbidden, RequestEntityTooLarge, Invalid."""

_UPGRADES = ("/exec", "/attach", "/portforward")
"""A connection that is upgraded by GET is authorised a second time, as *create*; that denial has no message
(since Kubernetes 1.35, `AuthorizePodWebsocketUpgradeCreatePermission`)."""


@dataclass(frozen=True)
class Denial:
    """A request that was denied, and by whom.

    ``by`` is the authoriser or admission plugin; ``name`` the quota, policy, webhook, level or user it named.
    """

    by: str
    name: str
    message: str

    def __str__(self) -> str:
        return f"{self.by} {self.name}".rstrip()


def attribute(error: Exception | None) -> Denial | None:
    """Returns who denied the request; None for other errors, and for an unknown authoriser or plugin.

    Authorisers and most admission plugins answer 403 Forbidden. A ValidatingAdmissionPolicy chooses among
    `_POLICY_CODES`, and a webhook any code; without one the server uses 400 (`webhook/errors/statuserror.go`), as
    for Kyverno.

    The texts are those of kube-apiserver: `responsewriters/errors.go` and the RBAC, quota, LimitRange, PodSecurity,
    NodeRestriction, DenyServiceExternalIPs, `ValidatingAdmissionPolicy` and webhook plugins. The patterns match only
    where the server puts the plugin's message, since the rest may hold text that a tenant wrote.
    """
    if not isinstance(error, ApiError):
        return None

    forbidden = error.status == 403 and error.reason in {"", "Forbidden"}
    reason = _FORBIDDEN_PREFIX.sub("", error.message, count=1)
    if forbidden and not reason and error.path.endswith(_UPGRADES):
        return Denial(RBAC, "", error.message)

    for by, pattern in _DENIAL_PATTERNS:
        match = pattern.match(reason)
        if not match:
            continue

        # Only webhooks and policies choose their own status code.
        is_policy_code = by == POLICY and error.status in _POLICY_CODES
        if not (forbidden or by == WEBHOOK or is_policy_code):
            return None
        return Denial(by, match["name"], error.message)
    return None


def attribute_message(message: str) -> Denial | None:
    """Like `attribute`, for the text of a denial that a controller copied into a condition."""
    return attribute(ApiError(403, method="POST", path="", reason="Forbidden", message=message))


def judge_denial(judge: Judge, subject: object, error: Exception, by: tuple[str, ...]) -> None:
    """Passes the subject if one of ``by`` denied the request. Any other error is inconclusive."""
    denial = attribute(error)
    if denial and denial.by in by:
        judge.passed(subject, f"denied by {denial}")
    else:
        judge.inconclusive(subject, f"an error is not a denial: {error}")


@required_contextmanager
def expect_denied(
    judge: Judge,
    subject: object,
    *,
    by: str | tuple[str, ...],
    policy: str = "",
    allowed: str | Callable[[], str] = "",
    rule: str = "",
    remedy: str = "",
    name: str = "",
    code: str = "",
    about: object = None,
    related: Sequence[object] = (),
) -> Iterator[None]:
    """Records whether the request in the block is denied for the expected reason::

        with expect_denied(judge, "the developer reads a neighbour's Secret", by="RBAC"):
            tenant.developer.request("get", secret)

    ``by`` is the authoriser or admission plugin that must deny it, or a tuple of several. ``policy`` is a part of the
    name of the quota, policy or webhook.

    After such a denial the subject passes. After a success it fails, with ``allowed`` (or its return value) as the
    observation. Any other error, such as a 404, a 500, a time-out or a denial by another plugin, is
    inconclusive, since it says nothing about ``by``. ``name``, ``code``, ``about`` and ``related`` are as for
    `Judge.failed`.
    """
    deniers = (by,) if isinstance(by, str) else by
    objects: Details = {"about": about, "related": related}
    try:
        yield
    except (RequestError, EnvironmentFailure) as error:
        # An EnvironmentFailure means that the login failed, and that nothing was sent.
        denial = attribute(error)
        if denial and denial.by in deniers and policy in denial.name:
            judge.passed(subject, f"denied by {denial}", **objects)
        elif denial:
            reason = f"denied by {denial}, not by {' or '.join(deniers)} {policy}: {denial.message}"
            judge.inconclusive(subject, reason, **objects)
        else:
            judge.inconclusive(subject, f"an error is not a denial: {error}", **objects)
    else:
        observation = allowed if isinstance(allowed, str) else allowed()
        observation = (
            observation or f"the request succeeded; {' or '.join(deniers)} should have denied it"
        )
        judge.failed(
            subject,
            seen=observation,
            rule=rule,
            remedy=remedy,
            name=name,
            code=code,
            about=about,
            related=related,
        )
