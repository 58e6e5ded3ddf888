"""Minor versions of Kubernetes. The number 36 stands for 1.36."""

from __future__ import annotations

import re

from pytest_k8sha.core.errors import UsageError

NEWEST = 37
"""The last release that the tables of removed APIs, volume types and node labels cover."""


def minor_of(version: str) -> int | None:
    """Returns 33 for ``1.33`` or ``v1.33.4-eks-1``, and None for a text that is no Kubernetes version."""
    match = re.fullmatch(r"v?1\.([0-9]{1,3})(\.[0-9]+)?([-+_][\w.+-]*)?", version)
    return int(match[1]) if match else None


def parse(text: str) -> int:
    """Returns the target of an upgrade, or raises `UsageError`."""
    minor = minor_of(text)
    if minor is None:
        remedy = f"give a minor version, such as 1.{NEWEST}"
        raise UsageError(
            "the target of the upgrade is not a Kubernetes version", value=text, remedy=remedy
        )
    return minor
