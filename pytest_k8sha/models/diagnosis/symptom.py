"""A sign that an object is unhealthy, and how to quote the cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.commands import command, options
from pytest_k8sha.core.kubernetes.objects import group_of, name_of, namespace_of
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.core.safety.redact import MASK

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

NEVER = float("inf")
"""The grace period of a symptom that is too weak to report. It only keeps an earlier finding open."""
MESSAGE_LENGTH = 300

# Words in CamelCase, such as FailedCreate, OOMKilled or Ingress_SyncError.
_IDENTIFIER = re.compile(r"(?:[A-Z]{1,6}[a-z]{1,20}_?){1,10}[A-Z]{0,6}")


@dataclass(frozen=True)
class Symptom:
    """One sign that ``obj`` is unhealthy. It is reported ``grace`` seconds after the Unix time ``since``."""

    obj: Object
    code: str
    text: str
    _: KW_ONLY
    since: float
    grace: float
    remedy: str = ""
    causes: Sequence[Object] = ()
    """The objects whose problem, if they have one, explains this symptom."""
    symptom_of: str = ""
    """The cause of another check that explains this symptom, but not all with its code."""
    is_explained: bool = False
    """Whether ``text`` names a cause that other objects prove."""
    may_be_overload: bool = False
    """Whether an overloaded node could cause it. `node_causes` decides whether one does."""


def identifier(value: object) -> str:
    """Returns the type or reason of a condition or event. Some controllers put free text there."""
    text = str(value or "")
    return text if _IDENTIFIER.fullmatch(text) else redact_text(text)


def quote(status: Mapping[str, Any], heading: str = "") -> str:
    """Returns a heading, and the redacted reason and message of a status, condition or event."""
    message = redact_text(status.get("message"))[:MESSAGE_LENGTH]
    parts = (heading, identifier(status.get("reason")), message)
    return ": ".join(part for part in parts if part and part != MASK)


def describe_command(obj: Object) -> str:
    """Returns the command that shows the full status and the events of an object, in backticks."""
    resource = f"{obj['kind'].lower()}.{group_of(obj)}".rstrip(".")
    namespace = options(namespace=namespace_of(obj))
    line = command("kubectl describe {} {} {}", resource, name_of(obj), namespace)
    return f"`{line}`"
