"""Reads the source and target tenants of a finding about open connections.

A pod without a NetworkPolicy, or with a rule that admits all namespaces, is open to whichever tenants exist. The name
of such a finding therefore has `OTHER_TENANTS` in place of the sources, which only its subject lists. Earlier releases
listed the sources in the name too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from pytest_k8sha.core.model import EXCEPT_TENANT, OTHER_TENANTS

OPEN_TO_ALL = ("ingress-not-isolated", "ingress-from-all-namespaces")
"""The cause codes of connections that the target does not limit to certain tenants."""

ANY_WORKLOAD = "*"
"""In the targets of a finding, it stands for every workload: ``*: TCP 8000-8080``."""

_CONNECTION = re.compile(rf"(?:tenants? (.+)|{OTHER_TENANTS}) → (tenant \S+)")
"""Matches ``tenants bank, crm → tenant shop``, and the same with `OTHER_TENANTS` as the source."""


def sources(subject: str) -> list[str]:
    """Returns the source tenants that a subject lists. Empty if it is not about connections between tenants."""
    connection = _CONNECTION.fullmatch(subject)
    if connection is None or not connection[1]:
        return []
    return connection[1].split(", ")


def target(subject: str) -> str:
    """Returns the target, such as ``tenant shop``. Empty if the subject is not about connections between tenants."""
    connection = _CONNECTION.fullmatch(subject)
    return connection[2] if connection else ""


def pairs(subject: str) -> list[str]:
    """Returns one subject for each source, such as ``tenant bank → tenant shop``."""
    return [f"tenant {source} → {target(subject)}" for source in sources(subject)]


def is_from_other_tenants(name: str) -> bool:
    """Whether a name stands for all source tenants."""
    return name.startswith(f"{OTHER_TENANTS} → ")


def without_sources(subject: str) -> str:
    """Replaces the sources of a subject, or of an exception's pattern, with `OTHER_TENANTS`."""
    _, arrow, destination = subject.rpartition(" → ")
    if not arrow:
        return subject
    return f"{OTHER_TENANTS}{arrow}{destination}"


def excepted(targets: Iterable[str]) -> set[str]:
    """Returns the tenants that existed but lacked the access, for example because of their egress policies."""
    return {
        entry.removeprefix(EXCEPT_TENANT) for entry in targets if entry.startswith(EXCEPT_TENANT)
    }


def has_opened(subject: str, earlier_targets: Iterable[str]) -> bool:
    """Whether a source of a finding is a tenant that an earlier finding or an exception names as having no access."""
    closed = excepted(earlier_targets)
    return bool(closed) and not closed.isdisjoint(sources(subject))
