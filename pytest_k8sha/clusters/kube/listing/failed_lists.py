"""Notes the resources that a client could not list.

Many checks go on without a kind that they may not read. Reports need this to tell a fixed problem from a hidden one.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.core.safety.guard import Target

FORBIDDEN = "forbidden"
ERROR = "error"
"""A timeout, a lost connection or a server error. Unlike a missing permission, it is never intended."""
NAMESPACED = "namespaces/"
"""The prefix for a list in one namespace. A role can allow that, and forbid the list across all namespaces."""

# The resource does not exist or has no list, or a paged list starts again.
_NOTHING_HIDDEN = frozenset({404, 405, 410})


@contextmanager
def noted(failures: dict[str, str], method: str, path: str) -> Iterator[None]:
    """Adds the resource to ``failures`` if the request is a list, and the block raises `RequestError`."""
    try:
        yield
    except RequestError as error:
        failures.update(_of_request(method, path, error))
        raise


def _of_request(method: str, path: str, error: RequestError) -> dict[str, str]:
    """Returns the resource of a failed list with the reason, such as ``{"jobs.batch": "forbidden"}``. Empty for any
    other request."""
    target = Target.of(path)
    status = error.status if isinstance(error, ApiError) else None
    if method != "GET" or target.name or status in _NOTHING_HIDDEN:
        return {}

    reason = FORBIDDEN if status == 403 else ERROR
    if not target.resource:
        return {path: reason} if path == "/metrics" else {}

    resource = f"{target.resource}.{target.group}".rstrip(".")
    prefix = NAMESPACED if target.namespace else ""
    return {prefix + resource: reason}
