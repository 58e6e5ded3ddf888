"""Sends the HTTP requests to servers other than Kubernetes.

A request is sent once, on a connection of its own, so that no retry hides an outage. Whatever prevents a response is an
`OSError`, such as ``ConnectionRefusedError`` if nothing listens. No error or log quotes a URL, which may be secret.
"""

from __future__ import annotations

import logging
import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from dataclasses import dataclass
from functools import partial
from importlib.util import find_spec
from typing import TYPE_CHECKING
from urllib.parse import unquote, urljoin, urlsplit

from pytest_k8sha.core import clock, wait
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.network import api_only, trust_store
from pytest_k8sha.core.network.proxies import proxy_of

if TYPE_CHECKING:
    import urllib3

_CHUNK = 2**16
_MAX_REDIRECTS = 10
_LOGGERS_OF_URLS = ("urllib3.connection", "urllib3.connectionpool")

_is_sending: ContextVar[bool] = ContextVar("is_sending", default=False)


@dataclass(frozen=True)
class Reply:
    """An HTTP response. The names of ``headers`` are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode("utf-8", "replace")


def checked(url: str) -> str:
    """Returns the URL unchanged. Raises `UsageError` if it is not a valid HTTP or HTTPS URL."""
    try:
        parts = urlsplit(url)
        valid = parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0
    except ValueError:
        valid = False

    if not valid:
        raise UsageError("not a valid HTTP URL", value=url, allowed=["http://…", "https://…"])
    return url


def ask(
    method: str,
    url: str,
    body: bytes | None = None,
    *,
    timeout: float,
    headers: Mapping[str, str] | None = None,
    use_proxy: bool = False,
    follow_redirects: bool = False,
    tls: ssl.SSLContext | None = None,
    max_bytes: int | None = None,
) -> Reply:
    """Returns the response of `stream`, with at most ``max_bytes`` of its body. Raises `OSError`.

    ``timeout`` is in seconds, and covers everything from the DNS lookup to the last byte of the response.
    """
    import urllib3  # noqa: F401 - slow to import, so before the timeout starts

    deadline = clock.Deadline(timeout)
    too_late = TimeoutError(f"timed out after {timeout:g} s")

    def exchange() -> Reply:
        with stream(
            method,
            url,
            body,
            timeout=timeout,
            headers=headers,
            use_proxy=use_proxy,
            follow_redirects=follow_redirects,
            tls=tls,
        ) as response:
            content = bytearray()
            while part := response.read1(_CHUNK):
                content += part
                if deadline.passed:
                    raise too_late
                if max_bytes is not None and len(content) >= max_bytes:
                    break

        response_headers = {name.lower(): value for name, value in response.headers.items()}
        return Reply(response.status, response_headers, bytes(content[:max_bytes]))

    # The timeout of urllib3 applies to each read, and not to their sum or to the DNS lookup. So a thread sends the
    # request, with the caller's context, which has the exemptions from --api-only.
    outcomes = wait.at_once({"http": partial(copy_context().run, exchange)}, timeout)
    outcome = outcomes.get("http", too_late)
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


@contextmanager
def stream(
    method: str,
    url: str,
    body: bytes | None = None,
    *,
    timeout: float,
    headers: Mapping[str, str] | None = None,
    use_proxy: bool = False,
    follow_redirects: bool = False,
    tls: ssl.SSLContext | None = None,
) -> Iterator[urllib3.BaseHTTPResponse]:
    """Sends a request, and yields the response before its body is read. Raises `OSError`, also while it is read.

    ``timeout`` is the seconds for the connection, and for each read. ``use_proxy`` applies the proxy of the
    environment; a measurement must connect directly. ``follow_redirects`` repeats the request at any server that a
    redirect names, so it must have no credentials. ``tls`` replaces the default trust store.
    """
    # urllib3 could follow redirects, but would keep the proxy of the first server.
    for _ in range(_MAX_REDIRECTS + 1):
        proxy = proxy_of(url) if use_proxy else ""
        if proxy:
            api_only.admit_url(url)

        with _os_errors(proxy), _unlogged(), _pools(url, proxy, tls) as pools:
            response = pools.urlopen(
                method,
                url,
                body=body,
                headers=dict(headers or {}),
                timeout=max(timeout, 0.001),  # urllib3 rejects 0
                retries=False,
                redirect=False,
                preload_content=False,
                decode_content=False,
            )
            with response:
                location = response.get_redirect_location()
                if not (follow_redirects and location):
                    yield response
                    return

        url = urljoin(url, location)

    raise ConnectionError(f"the server redirected more than {_MAX_REDIRECTS} times")


def _pools(url: str, proxy: str, tls: ssl.SSLContext | None) -> urllib3.PoolManager:
    import urllib3

    # Loading the trust store takes longer than a plain request.
    if tls is None and (proxy or urlsplit(url).scheme == "https"):
        tls = trust_store.client_context()
    if not proxy:
        return urllib3.PoolManager(ssl_context=tls)

    try:
        address = urllib3.util.parse_url(proxy)
        if (address.scheme or "").startswith("socks"):
            if not find_spec("socks"):
                raise ConnectionError("a SOCKS proxy needs the Python package PySocks")

            from urllib3.contrib.socks import SOCKSProxyManager

            return SOCKSProxyManager(proxy, ssl_context=tls)

        login = urllib3.make_headers(proxy_basic_auth=unquote(address.auth or ""))
        without_login = address._replace(auth=None).url
        return urllib3.ProxyManager(without_login, proxy_headers=login, ssl_context=tls)
    except ValueError:
        # The library's message quotes the URL, which may have a password.
        raise ConnectionError("HTTPS_PROXY or HTTP_PROXY is not a valid URL of a proxy") from None


@contextmanager
def _os_errors(proxy: str) -> Iterator[None]:
    """Replaces an error of urllib3 by the `OSError` that caused it, with a remedy where there is one."""
    from urllib3 import exceptions

    try:
        yield
    except exceptions.LocationValueError:
        raise ConnectionError("the URL is not a valid HTTP URL") from None
    except exceptions.HTTPError as error:
        cause = _os_error_behind(error)
        if isinstance(cause, ssl.SSLCertVerificationError):
            raise type(cause)(cause.errno, f"{cause}; {trust_store.REMEDY}") from None
        if not proxy:
            raise cause from None

        is_temporary = isinstance(cause, TimeoutError | ConnectionResetError)
        error_type = type(cause) if is_temporary else ConnectionError
        raise error_type(
            f"the request through the proxy failed ({cause}); to connect directly, add the host to NO_PROXY"
        ) from None


def _os_error_behind(error: Exception) -> OSError:
    """Returns the error that urllib3 has wrapped. An invalid or incomplete response has none."""
    cause: BaseException = error
    while not isinstance(cause, OSError):
        wrapped = (argument for argument in cause.args if isinstance(argument, BaseException))
        inner = cause.__cause__ or next(wrapped, None)
        if inner is None:
            return ConnectionError(f"{type(cause).__name__}: {cause}")
        cause = inner
    return cause


@contextmanager
def _unlogged() -> Iterator[None]:
    """Drops what urllib3 logs in this thread: the path of a webhook is its password, and pytest reports the log."""
    for name in _LOGGERS_OF_URLS:
        logging.getLogger(name).addFilter(_is_from_other_code)

    token = _is_sending.set(True)
    try:
        yield
    finally:
        _is_sending.reset(token)


def _is_from_other_code(_: logging.LogRecord) -> bool:
    return not _is_sending.get()
