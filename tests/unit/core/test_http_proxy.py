"""A request goes through the proxy of the environment, and no error shows the proxy's password."""

from unittest.mock import patch

import pytest

from pytest_k8sha.core.network import http_request
from tests.integration.helpers import login_server


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("proxy")


@pytest.fixture(scope="module")
def servers(folder):
    with login_server.running(folder) as running:
        (folder / "ca.crt").write_text(running.words["CA_PEM"])
        yield running


def ask(servers, proxy):
    url = f"https://{servers.words['SERVER']}/version"
    # The variables do not apply to a server on this machine.
    with patch.object(http_request, "proxy_of", return_value=proxy + servers.words["PROXY"]):
        return http_request.ask("GET", url, timeout=10, use_proxy=True)


def test_the_proxy_gets_the_login_in_its_url(servers, folder, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(folder / "ca.crt"))

    assert ask(servers, "http://me:p%40ss@").status == 200
    assert servers.recorder.others[-1] == f"CONNECT {servers.words['SERVER']} Basic bWU6cEBzcw=="


def test_a_socks_proxy_works(servers, folder, monkeypatch):
    pytest.importorskip("socks")
    monkeypatch.setenv("SSL_CERT_FILE", str(folder / "ca.crt"))

    assert ask(servers, "socks5h://").status == 200
    assert servers.recorder.others[-1] == f"SOCKS {servers.words['SERVER']}"


def test_the_certificate_of_the_server_is_verified(servers):
    with pytest.raises(OSError, match="CERTIFICATE_VERIFY_FAILED"):
        ask(servers, "http://")


@pytest.mark.parametrize(
    "proxy", ["ftp://me:hunter2@", "socks9://me:hunter2@", "http://me:hunter2@["]
)
def test_an_invalid_proxy_is_a_failure_without_its_password(servers, proxy):
    with pytest.raises(ConnectionError) as raised:
        ask(servers, proxy)

    assert "hunter2" not in str(raised.value)
