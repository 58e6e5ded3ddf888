"""A 401 has a remedy if it is about the login."""

import pytest

from pytest_k8sha.core.errors import LOGIN_REMEDY, ApiError


@pytest.mark.parametrize(
    ("status", "path", "details", "is_about_login"),
    [
        (401, "/version", None, True),
        (403, "/api/v1/pods", None, False),
        (401, "/api/v1/namespaces/shop/services/web/proxy/admin", None, False),
        (
            401,
            "/api/v1/namespaces/shop/pods",
            {"causes": [{"message": "denied by a policy"}]},
            False,
        ),
    ],
)
def test_only_a_rejected_login_asks_for_a_new_one(status, path, details, is_about_login):
    """A service behind the proxy and an admission policy can also answer with 401."""
    error = ApiError(status, method="GET", path=path, details=details)

    assert (LOGIN_REMEDY in str(error)) == is_about_login
