"""TLS clients use certifi's authorities if, and only if, Python's trust store is empty."""

import ssl
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import certifi
import pytest
import urllib3

from pytest_k8sha.clusters.kube.transport import tls
from pytest_k8sha.clusters.providers.local import download
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core.network import http_request


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture
def url(tmp_path, monkeypatch):
    """A server whose authority only certifi has, for a Python whose trust store is empty."""
    authority = Authority.create("public")
    pair = authority.issue("server", hosts=("127.0.0.1",))
    (tmp_path / "server.pem").write_text(pair.cert + pair.key)
    (tmp_path / "certifi.pem").write_text(authority.pair.cert)

    no_paths = ssl.get_default_verify_paths()._replace(cafile=None, capath=None)
    monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: no_paths)
    monkeypatch.setattr(ssl.SSLContext, "load_default_certs", lambda *_: None)
    monkeypatch.setattr(certifi, "where", lambda: str(tmp_path / "certifi.pem"))
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.delenv("SSL_CERT_DIR", raising=False)
    tls._context.cache_clear()

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"https://127.0.0.1:{server.server_port}/"
        server.shutdown()
    tls._context.cache_clear()


def test_an_empty_trust_store_falls_back_to_certifi(url):
    """For downloads, for requests to services, and for an API server whose kubeconfig names no authority."""
    assert download._text(url) == ""
    assert http_request.ask("GET", url, timeout=10).status == 200

    with urllib3.PoolManager(cert_reqs=ssl.CERT_REQUIRED) as pools:
        tls.pooled(pools.connection_pool_kw)
        assert pools.request("GET", url, retries=False).status == 200


@pytest.mark.parametrize("chosen_by", ["system", "user"])
def test_a_trust_store_is_never_extended(url, chosen_by, tmp_path, monkeypatch):
    """An administrator may have removed authorities on purpose. The error says how to add one."""
    if chosen_by == "user":
        monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path / "empty"))
    else:
        other = Authority.create("company").pair.cert
        monkeypatch.setattr(
            ssl.SSLContext,
            "load_default_certs",
            lambda c, *_: c.load_verify_locations(cadata=other),
        )

    with pytest.raises(download.Unreachable, match="SSL_CERT_FILE"):
        download._text(url)
