"""TLS clients trust the authorities of Python's trust store, and an error says how to add one."""

import ssl
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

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
    """A server whose authority is in authority.pem, and not in the trust store."""
    authority = Authority.create("public")
    pair = authority.issue("server", hosts=("127.0.0.1",))
    (tmp_path / "server.pem").write_text(pair.cert + pair.key)
    (tmp_path / "authority.pem").write_text(authority.pair.cert)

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


def test_the_authority_in_ssl_cert_file_is_trusted(url, tmp_path, monkeypatch):
    """For downloads, for requests to services, and for an API server whose kubeconfig names no authority."""
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "authority.pem"))

    assert download._text(url) == ""
    assert http_request.ask("GET", url, timeout=10).status == 200

    with urllib3.PoolManager(cert_reqs=ssl.CERT_REQUIRED) as pools:
        tls.pooled(pools.connection_pool_kw)
        assert pools.request("GET", url, retries=False).status == 200


@pytest.mark.parametrize("is_empty", [True, False])
def test_an_unknown_authority_is_refused_with_the_remedy(url, is_empty, monkeypatch):
    if is_empty:
        monkeypatch.setattr(ssl.SSLContext, "load_default_certs", lambda *_: None)

    with pytest.raises(download.Unreachable, match="SSL_CERT_FILE"):
        download._text(url)
