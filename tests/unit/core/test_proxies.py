"""The proxy of a server, by the variables of the environment."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.network.proxies import proxy_of


@pytest.mark.parametrize(
    ("server", "no_proxy", "is_used"),
    [
        ("https://api.shop.test:6443", "", True),
        ("https://api.shop.test:6443", "other.test, 10.0.0.0/8", True),
        ("https://api.shop.test:6443", "shop.test", False),
        ("https://api.shop.test:6443", ".shop.test", False),
        ("https://api.shop.test:6443", "*.shop.test", False),
        ("https://api.shop.test:6443", "shop.test:6443", False),
        ("https://api.shop.test:6443", "shop.test:443", True),
        ("https://shop.test", ".shop.test", True),
        ("https://workshop.test", "shop.test", True),
        ("https://api.shop.test", "*", False),
        ("https://10.1.2.3:6443", "10.0.0.0/8", False),
        ("https://10.1.2.3:6443", "10.1.2.3", False),
        ("https://10.1.2.3:6443", "10.1.2.4,shop.test", True),
        ("https://[fd00::1]:6443", "fd00::/8", False),
        ("https://127.0.0.1:6443", "", False),
        ("https://localhost:6443", "", False),
        ("http://api.shop.test", "", False),
    ],
)
def test_the_environment_names_a_proxy(
    server: str, no_proxy: str, is_used: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """``HTTPS_PROXY`` is for servers with TLS, and for none that ``NO_PROXY`` has or that is this machine; that of
    a kubeconfig is for every server."""
    for name in ("HTTP_PROXY", "http_proxy", "https_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HTTPS_PROXY", "proxy.test:3128")
    monkeypatch.setenv("NO_PROXY", no_proxy)
    assert proxy_of(server) == ("http://proxy.test:3128" if is_used else "")
    assert proxy_of(server, "http://own.test") == "http://own.test"
