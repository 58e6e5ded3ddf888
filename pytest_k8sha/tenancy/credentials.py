"""Who the API server takes a client for, and whether an administrator can act as another user."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.errors import ActingFailed, ApiError

if TYPE_CHECKING:
    from collections.abc import Callable

    from pytest_k8sha.kube.client import Client

REVIEW = "/apis/authentication.k8s.io/v1/selfsubjectreviews"


def proved(role: str, connect: Callable[[], Client]) -> Client:
    """The client that ``connect`` makes, which may ask for a token or a certificate; one that impersonates is tried.

    Raises `ActingFailed`: what the administrator is refused on the way is no denial of whom he was to play.
    """
    try:
        client = connect()
        if client.impersonates:
            _play(client)
    except ApiError as error:
        failed = ActingFailed(
            f"no request can be sent as the {role}: {error}",
            remedy="let the administrator impersonate users, groups and service accounts, or make tokens for these",
        )
        failed.retryable = error.retryable and error.status != 404
        raise failed from error
    return client


def _play(client: Client) -> None:
    """Raises `ApiError` unless the administrator is let through. What is refused to the persona itself comes later:
    some clusters refuse every user a SelfSubjectReview, and those before 1.28 do not serve it."""
    try:
        whoami(client)
    except ApiError as error:
        if error.status not in {403, 404} or "cannot impersonate" in error.message:
            raise


def seen(client: Client) -> dict[str, Any]:
    """All that the server knows of whom it takes the client's credentials for, by SelfSubjectReview, which is a
    question: ``username``, ``groups``, ``uid``, ``extra``. Raises `ApiError` and `TransportError`."""
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    user_info: dict[str, Any] = client.request("POST", REVIEW, body=body)["status"]["userInfo"]
    return user_info


def whoami(client: Client) -> tuple[str, tuple[str, ...]]:
    """The user and groups alone. Raises as `seen` does."""
    user_info = seen(client)
    return str(user_info["username"]), tuple(user_info.get("groups") or ())
