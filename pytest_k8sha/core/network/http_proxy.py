"""Sends one request through an HTTP, HTTPS or SOCKS proxy. Use it through `core.network.http_request`."""

from __future__ import annotations

from collections.abc import Mapping
from importlib.util import find_spec
from typing import TYPE_CHECKING
from urllib.parse import unquote

import urllib3

from pytest_k8sha.core.network import trust_store

if TYPE_CHECKING:
    from pytest_k8sha.core import clock

_CHUNK = 2**16


def send(
    proxy: str,
    method: str,
    url: str,
    body: bytes | None,
    headers: Mapping[str, str],
    deadline: clock.Deadline,
) -> tuple[int, dict[str, str], bytes]:
    """Returns the status, headers and body of the response. Raises ``OSError`` if there is none."""
    timeout = urllib3.Timeout(total=deadline.seconds)
    try:
        with _pools(proxy) as pools:
            response = pools.urlopen(
                method,
                url,
                body=body,
                headers=dict(headers),
                timeout=timeout,
                retries=False,
                redirect=False,
                preload_content=False,
            )
            with response:
                content = _read(response, deadline)
    except urllib3.exceptions.HTTPError as error:
        raise ConnectionError(
            f"the request through the proxy failed ({error}); to connect directly, add the host to NO_PROXY"
        ) from error

    response_headers = {name.lower(): value for name, value in response.headers.items()}
    return response.status, response_headers, content


def _pools(proxy: str) -> urllib3.PoolManager:
    context = trust_store.client_context()
    try:
        address = urllib3.util.parse_url(proxy)
        if (address.scheme or "").startswith("socks"):
            if not find_spec("socks"):
                raise ConnectionError("a SOCKS proxy needs the Python package PySocks")

            from urllib3.contrib.socks import SOCKSProxyManager

            return SOCKSProxyManager(proxy, ssl_context=context)

        login = urllib3.make_headers(proxy_basic_auth=unquote(address.auth or ""))
        without_login = address._replace(auth=None).url
        return urllib3.ProxyManager(without_login, proxy_headers=login, ssl_context=context)
    except ValueError:
        # The library's message quotes the URL, which may have a password.
        raise ConnectionError("HTTPS_PROXY or HTTP_PROXY is not a valid URL of a proxy") from None


def _read(response: urllib3.BaseHTTPResponse, deadline: clock.Deadline) -> bytes:
    """Reads the body in parts, because the timeout of urllib3 applies to each read, and not to their sum."""
    parts = []
    for part in response.stream(_CHUNK):
        if deadline.passed:
            raise TimeoutError(f"timed out after {deadline.seconds:g} s")
        parts.append(part)
    return b"".join(parts)
