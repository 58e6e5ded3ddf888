"""TLS sockets that are closed if the peer disconnects before the handshake.

``ssl.SSLSocket._create`` calls ``getpeername`` first. If the peer has already reset the connection, as a load balancer
does when its API server is killed, it can take the socket for one that is yet to connect, and skip the handshake. A
client socket without a peer never gets one again, so it is closed immediately.
"""

from __future__ import annotations

import errno
import ssl
import threading
from functools import lru_cache
from pathlib import Path
from typing import Any

from urllib3 import HTTPConnectionPool, HTTPSConnectionPool, PoolManager
from urllib3.util.ssl_ import create_urllib3_context

from pytest_k8sha.core.network import trust_store

_TRUSTED = ("ca_certs", "ca_cert_dir", "ca_cert_data")
"""Options of urllib3, in the order in which ``load_verify_locations`` takes them."""
_OWN = ("cert_file", "key_file", "key_password")
_context_lock = threading.Lock()


class _Socket(ssl.SSLSocket):
    def getpeername(self) -> Any:
        try:
            return super().getpeername()
        except OSError as error:
            self.close()
            if error.errno != errno.ENOTCONN:
                raise
            # With ENOTCONN the caller would continue with the closed socket.
            problem = "the peer reset the connection before the handshake"
            raise ConnectionResetError(errno.ECONNRESET, problem) from error


def closing(context: ssl.SSLContext) -> ssl.SSLContext:
    """The context, whose sockets are closed when the handshake cannot begin. For sockets that are connected already."""
    context.sslsocket_class = _Socket
    return context


class _Unverified(HTTPSConnectionPool):
    """Connects, and warns of nothing."""

    def _validate_conn(self, conn: Any) -> None:
        if conn.is_closed:
            conn.connect()


def unverified(manager: PoolManager) -> None:
    """Suppresses urllib3's warning on each request when certificate verification is off."""
    manager.pool_classes_by_scheme = {"http": HTTPConnectionPool, "https": _Unverified}


def pooled(options: dict[str, Any]) -> None:
    """Puts a shared TLS context, with `closing` sockets, into the options of a
    ``urllib3.PoolManager``.

    The certificates move from the options to the context. Otherwise urllib3 would reload them for
    each connection into the context that all threads share, and OpenSSL would free memory that
    another thread is reading. Certificates that cannot be loaded stay in the options, so that
    urllib3 reports the error with the request.
    """
    with _context_lock:
        if "ssl_context" in options:
            return

        trusted = tuple(options.get(name) for name in _TRUSTED)
        client_certificate = tuple(options.get(name) for name in _OWN)
        checks = (options.get("cert_reqs"), options.get("assert_hostname"))
        try:
            # Certificates are renewed in place.
            modified = tuple(
                Path(path).stat().st_mtime_ns
                for path in (trusted[0], *client_certificate[:2])
                if path
            )
            context = _context(trusted, client_certificate, checks, modified)
        except OSError:
            return

        for name in (*_TRUSTED, *_OWN):
            options.pop(name, None)
        options["ssl_context"] = context


@lru_cache(maxsize=256)
def _context(
    trusted: tuple[Any, ...], client: tuple[Any, ...], checks: tuple[Any, ...], _: object
) -> ssl.SSLContext:
    """Returns one context for all clients with the same certificates, because creating one takes
    milliseconds.

    The last argument is only part of the cache key: it changes when a certificate file does.
    """
    context = closing(create_urllib3_context(cert_reqs=checks[0]))
    trust_store.accept_older_authorities(context)
    if any(trusted):
        context.load_verify_locations(*trusted)
    else:
        context.load_default_certs()  # urllib3 does this only for contexts that it created

    if client[0]:
        context.load_cert_chain(*client)
    return context
