"""Selects the proxy for a server as Go does (https://pkg.go.dev/golang.org/x/net/http/httpproxy)."""

from __future__ import annotations

import ipaddress
import os
from urllib.parse import urlsplit


def proxy_of(url: str, explicit: str = "") -> str:
    """Returns the proxy for a server: that of the kubeconfig, or else of the environment, which localhost bypasses."""
    server = urlsplit(url)
    host = server.hostname or ""
    port = server.port or (443 if server.scheme == "https" else 80)
    if not explicit:
        names = (
            ("HTTPS_PROXY", "https_proxy")
            if server.scheme == "https"
            else ("HTTP_PROXY", "http_proxy")
        )
        explicit = next((os.environ[name] for name in names if os.environ.get(name)), "")
        without = os.environ.get("NO_PROXY") or os.environ.get("no_proxy") or ""
        if not explicit or _is_excepted(host, port, without):
            return ""

    # With `socks5` the client library resolves names itself, whereas kubectl leaves that to the proxy.
    proxy = explicit if "://" in explicit else f"http://{explicit}"
    return proxy.replace("socks5://", "socks5h://", 1)


def _is_excepted(host: str, port: int, exceptions: str) -> bool:
    """Whether ``NO_PROXY`` has the host, or it is this machine."""
    entries = [entry.strip().lower() for entry in (*exceptions.split(","), "127.0.0.0/8", "::1")]
    return host == "localhost" or any(_matches(entry, host, port) for entry in entries if entry)


def _matches(entry: str, host: str, port: int) -> bool:
    """``entry`` is ``*``, an address, a network, a domain, or ``.domain`` for the names below it; a port may follow."""
    if entry.count(":") == 1:
        entry, _, number = entry.partition(":")
        if number != str(port):
            return False
    if entry == "*":
        return True

    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry, strict=False)
    except ValueError:
        domain = entry.removeprefix("*")
        return host == domain or host.endswith(f".{domain.removeprefix('.')}")
