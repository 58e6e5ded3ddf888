"""Parts of messages that several tenancy rules use."""

from collections.abc import Iterable

from pytest_k8sha.core import text

LISTED = 3


def listed(names: Iterable[str], limit: int = LISTED) -> str:
    """Names the first ``limit`` different names, and counts the others."""
    unique = list(dict.fromkeys(names))
    return text.listed(unique, limit)
