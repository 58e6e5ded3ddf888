"""Names the operation of a request without its ids, and matches it with that of a fault."""

from __future__ import annotations

import re
from dataclasses import dataclass
from urllib.parse import unquote

_MAX_SEGMENTS = 16
_MAX_SEGMENT_LENGTH = 40

_HTTP_METHOD = re.compile(r"[A-Z]{3,16}")
_GRPC_PATH = re.compile(r"/[A-Za-z_][\w.]{0,127}/[A-Za-z_]\w{0,63}", re.ASCII)
_ORIGIN = re.compile(r"^https?://[^/]*/?")

_VERSION = re.compile(r"v[0-9]{1,2}(\.[0-9]{1,2})?((alpha|beta)[0-9]{0,2})?")
_TERM_WITH_DIGITS = re.compile(
    r"oauth[12]|saml2|auth0|2fa|3ds|s3|ec2|k8s|i18n|l10n|b2[bc]|p2p|ipv[46]|http2|sha256|base64|x509"
)
_EXTENSION = re.compile(r"\.(json|xml|html?|txt|csv|pdf|php|aspx?|jsp|do|js|css|ico|png|jpg|svg)\Z")
_QUALIFIED_SERVICE = re.compile(r"([a-z0-9_]+\.)+[A-Z][A-Za-z]+")
"""A service in a path of Connect, Twirp or gRPC-Web, such as ``shop.v1.Cart``."""
_CAMEL_CASE = re.compile(r"[A-Z]?[a-z]{1,16}([A-Z][a-z]{2,15}|By|Id|ID|In|Of|On|To|Up)*")
_RANDOM_LETTERS = re.compile(r"^[a-f]{6,}$|[b-df-hj-np-tv-xz]{6}")
"""A hexadecimal number that happens to have no digit, or more consonants in a row than words have."""


@dataclass(frozen=True)
class Request:
    """The method and the target of an HTTP request. Only its `operation` may leave the node."""

    method: str
    target: str
    is_grpc: bool = False

    @property
    def path(self) -> str:
        without_query = self.target.partition("?")[0]
        # A request to a forward proxy has a whole URL.
        return _ORIGIN.sub("/", without_query)

    @property
    def operation(self) -> str:
        """Such as ``GET /orders/*`` or ``shop.Cart/Add``. The request always `matches` it."""
        path = self.path
        if self.is_grpc and _GRPC_PATH.fullmatch(path):
            return path.removeprefix("/")

        parts = []
        if _HTTP_METHOD.fullmatch(self.method):
            parts.append(self.method)
        if path.startswith("/") and path.count("/") <= _MAX_SEGMENTS:
            segments = ["*" if _is_id(segment) else segment for segment in path.split("/")]
            parts.append("/".join(segments))
        return " ".join(parts)

    def matches(self, operation: str) -> bool:
        """Returns whether the operation of a fault includes this request."""
        if operation in {"", self.method}:
            return True

        method, _, path = operation.rpartition(" ")
        if path.startswith("/"):
            return method in {"", self.method} and self._matches_path(path)
        return self.is_grpc and self._matches_grpc_method(operation)

    def _matches_path(self, path: str) -> bool:
        patterns = path.split("/")
        segments = self.path.split("/")
        return len(patterns) == len(segments) and all(map(_matches_segment, patterns, segments))

    def _matches_grpc_method(self, operation: str) -> bool:
        wanted_service, _, wanted_method = operation.rpartition("/")
        service, _, method = self.path.removeprefix("/").partition("/")
        without_package = service.rpartition(".")[2]
        return wanted_service in {"", service, without_package} and wanted_method in {"*", method}


def _matches_segment(pattern: str, segment: str) -> bool:
    if pattern == "*":
        return bool(segment)
    return unquote(pattern) == unquote(segment)


def _is_id(segment: str) -> bool:
    """Returns whether a path segment is anything but plain words, and so may be a secret."""
    if len(segment) > _MAX_SEGMENT_LENGTH:
        return True

    if _QUALIFIED_SERVICE.fullmatch(segment):
        words = re.split(r"[._]", segment)
    else:
        name = _EXTENSION.sub("", segment).removeprefix(".")
        words = re.split(r"[-_:]", name)
    return not all(_is_plain_word(word) for word in words if word)


def _is_plain_word(word: str) -> bool:
    if _VERSION.fullmatch(word) or _TERM_WITH_DIGITS.fullmatch(word):
        return True
    return bool(_CAMEL_CASE.fullmatch(word)) and not _RANDOM_LETTERS.search(word)
