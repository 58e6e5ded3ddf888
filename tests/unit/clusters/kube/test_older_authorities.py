"""An authority without key identifiers or key usage is accepted, as by kubectl. Python 3.13 rejects it by default."""

import base64
import hashlib
import ssl
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from ipaddress import ip_address

import pytest
import urllib3
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from pytest_k8sha.clusters.kube.etcd import Etcd, EtcdAccess
from pytest_k8sha.core.errors import TransportError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.network import http_request
from tests.beside import served
from tests.json_server import client_of

WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        key = self.headers.get("Sec-WebSocket-Key")
        self.send_response(101 if key else 200)
        if key:
            digest = hashlib.sha1((key + WEBSOCKET_GUID).encode(), usedforsecurity=False).digest()
            self.send_header("Upgrade", "websocket")
            self.send_header("Connection", "Upgrade")
            self.send_header("Sec-WebSocket-Accept", base64.b64encode(digest).decode())
            self.end_headers()
        else:
            self.send_header("Content-Length", "2")
            self.end_headers()
            self.wfile.write(b"{}")

    do_POST = do_GET  # noqa: N815 - the name of http.server

    def log_message(self, *_):
        pass


def write_certificates(folder):
    """Writes a new authority and a server's certificate, each with only the extension that it cannot do without."""
    keys = {name: ec.generate_private_key(ec.SECP256R1()) for name in ("ca", "server")}
    extensions = {
        "ca": x509.BasicConstraints(ca=True, path_length=None),
        "server": x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]),
    }
    now = datetime.now(UTC)
    pem = serialization.Encoding.PEM

    for name, key in keys.items():
        certificate = (
            x509.CertificateBuilder()
            .issuer_name(x509.Name.from_rfc4514_string("CN=ca"))
            .subject_name(x509.Name.from_rfc4514_string(f"CN={name}"))
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - timedelta(days=1))
            .not_valid_after(now + timedelta(days=1))
            .add_extension(extensions[name], critical=name == "ca")
            .sign(keys["ca"], hashes.SHA256())
        )
        (folder / f"{name}.crt").write_bytes(certificate.public_bytes(pem))
        (folder / f"{name}.key").write_bytes(
            key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        )


@pytest.fixture
def url(tmp_path, monkeypatch):
    write_certificates(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.crt"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.crt", tmp_path / "server.key")

    server = HTTPServer(("127.0.0.1", 0), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    with served(server):
        yield f"https://127.0.0.1:{server.server_port}"


def trusting_client(url, folder):
    return client_of({"server": url, "certificate-authority": str(folder / "ca.crt")}, folder)


def request(url, folder):
    return trusting_client(url, folder).answer("/version").status == 200


def api_client(url, folder):
    pools = trusting_client(url, folder).api_client.rest_client.pool_manager
    return pools.request("GET", url).status == 200


def websocket(url, folder):
    """Exec and port-forward use it."""
    stream = trusting_client(url, folder).socket("/version", query={}, timeout=10)
    is_open = stream.is_open()
    stream.close()
    return is_open


def etcd(url, folder):
    access = EtcdAccess((url,), folder / "ca.crt", folder / "server.crt", folder / "server.key")
    return Etcd(access, Impact.OBSERVE).healthy(0, timeout=10)


def service(url, _):
    return http_request.ask("GET", url, timeout=10).status == 200


CLIENTS = [request, api_client, websocket, etcd, service]


@pytest.mark.parametrize("connects", CLIENTS)
def test_the_trusted_authority_is_accepted(connects, url, tmp_path):
    assert connects(url, tmp_path)


@pytest.mark.parametrize("connects", CLIENTS)
def test_another_authority_with_the_same_name_is_rejected(connects, url, tmp_path):
    write_certificates(tmp_path)

    errors = (TransportError, ssl.SSLError, urllib3.exceptions.SSLError)
    with pytest.raises(errors, match="CERTIFICATE_VERIFY_FAILED"):
        connects(url, tmp_path)
