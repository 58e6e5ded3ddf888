"""Finds out which user a client authenticates as, and whether an administrator can impersonate another user."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ActingFailed, ApiError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

REVIEW = "/apis/authentication.k8s.io/v1/selfsubjectreviews"


def proved(role: str, connect: Callable[[], Client]) -> Client:
    """Returns the client from ``connect``, which may request a token or a certificate. An impersonating client is
    tested first. Raises `ActingFailed`: a denial to the administrator here is not a denial to the persona."""
    try:
        client = connect()
        if client.impersonates:
            _test_impersonation(client)
    except ApiError as error:
        failed = ActingFailed(
            f"no request can be sent as the {role}: {error}",
            remedy="let the administrator impersonate users, groups and service accounts, or create tokens for them",
        )
        failed.retryable = error.retryable and error.status != 404
        raise failed from error
    return client


def _test_impersonation(client: Client) -> None:
    """Raises `ApiError` unless the administrator may impersonate. Denials to the persona itself are handled later: some
    clusters deny SelfSubjectReview to every user, and those before 1.28 do not serve it."""
    try:
        whoami(client)
    except ApiError as error:
        if error.status not in {403, 404} or "cannot impersonate" in error.message:
            raise


def seen(client: Client) -> dict[str, Any]:
    """Returns the client's ``username``, ``groups``, ``uid`` and ``extra`` from a SelfSubjectReview, which changes
    nothing. Raises `ApiError` and `TransportError`."""
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    user_info: dict[str, Any] = client.request("POST", REVIEW, body=body)["status"]["userInfo"]
    return user_info


def whoami(client: Client) -> tuple[str, tuple[str, ...]]:
    """Returns only the user and groups. Raises the same errors as `seen`."""
    user_info = seen(client)
    return str(user_info["username"]), tuple(user_info.get("groups") or ())
