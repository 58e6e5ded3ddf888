"""The target version of an upgrade. The number 36 stands for 1.36."""

from __future__ import annotations

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.versions import minor_of

NEWEST = 37
"""The last release that the tables of removed APIs, volume types and node labels cover."""


def parse(text: str) -> int:
    """Returns the target of an upgrade, or raises `UsageError`."""
    minor = minor_of(text)
    if minor is None:
        remedy = f"give a minor version, such as 1.{NEWEST}"
        raise UsageError(
            "the target of the upgrade is not a Kubernetes version", value=text, remedy=remedy
        )
    return minor
