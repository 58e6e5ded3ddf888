"""The responses of an API server: objects, and the Status of a rejected request."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import LOGIN_REMEDY, ApiError, TransportError
from pytest_k8sha.core.safety.redact import without_quoted_objects

if TYPE_CHECKING:
    import urllib3

LONGEST_MESSAGE = 20_000
"""How many characters an error keeps of a response that is not a Status, such as that of ``/readyz?verbose``."""


@dataclass(frozen=True)
class ApiResponse:
    """A response. The names in ``headers`` are lower case. The ``body`` of a rejection has its reason and message."""

    status: int
    headers: Mapping[str, str]
    body: Any


def decoded(
    method: str, path: str, response: urllib3.BaseHTTPResponse, login_remedy: str = LOGIN_REMEDY
) -> Any:
    """The parsed body (text where it is not JSON). Raises `ApiError` for a status of 400 or more, and `TransportError`
    for a body that was cut."""
    __tracebackhide__ = True  # pytest shows the test's line, and then the server's message
    raw = response.data
    is_json = "json" in response.headers.get("Content-Type", "")
    try:
        parsed = json.loads(raw) if is_json else raw.decode("utf-8", "replace")
    except ValueError as error:
        raise TransportError("truncated", method=method, path=path, cause=str(error)) from error

    if response.status < 400:
        return parsed

    status: dict[str, Any] = (
        parsed if isinstance(parsed, dict) else {"message": str(parsed)[:LONGEST_MESSAGE]}
    )
    reason = status.get("reason") or response.reason or ""
    message = without_quoted_objects(str(status.get("message") or ""))
    after = response.headers.get("Retry-After", "")
    wait = float(after) if after.isdigit() else None
    details = status.get("details")
    raise ApiError(
        response.status,
        method=method,
        path=path,
        reason=reason,
        message=message,
        details=details,
        retry_after=wait,
        login_remedy=login_remedy,
    )


def status_object(body: bytes | None) -> dict[str, Any]:
    """Returns the Status of a rejected upgrade. If the body is not a Status, its text becomes the message."""
    text = (body or b"").decode("utf-8", "replace")
    with suppress(ValueError):
        parsed = json.loads(text)
        if isinstance(parsed, dict):
            return parsed
    return {"message": text[:2000]}
