"""The hosts of the image registries that a user allows a run to ask."""

from __future__ import annotations

import re
from collections.abc import Sequence

from pytest_k8sha.core.errors import UsageError


def registries(hosts: Sequence[str]) -> tuple[str, ...]:
    """Validates the values of ``--check-registry``. The error omits the value, since a URL can hold a password."""
    if not all(re.fullmatch(r"([\w.-]+|\[[0-9a-fA-F:]+\])(:\d+)?", host) for host in hosts):
        raise UsageError(
            "a registry is specified as HOST or HOST:PORT, without a scheme, user or path",
            remedy="write it as in the names of the images, such as registry.example.com, or write `all`",
        )
    return tuple(hosts)
