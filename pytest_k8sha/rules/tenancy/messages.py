"""Parts of messages that several tenancy rules use."""

from collections.abc import Iterable

LISTED = 3


def listed(names: Iterable[str], limit: int = LISTED) -> str:
    """Names the first ``limit`` different names, and counts the others."""
    unique = list(dict.fromkeys(names))
    return ", ".join(unique[:limit]) + (
        f" and {len(unique) - limit} more" if unique[limit:] else ""
    )
