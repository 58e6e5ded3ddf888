"""Time stamps by RFC 3161. The authority receives a digest and a nonce, and nothing else."""

from __future__ import annotations

from hashlib import sha256
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from cryptography import x509
from rfc3161_client import (
    HashAlgorithm,
    TimestampRequestBuilder,
    VerificationError,
    VerifierBuilder,
    decode_timestamp_response,
)

from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.network import http_request

if TYPE_CHECKING:
    from datetime import datetime

TIMEOUT = 30.0
_GRANTED = 0
_TO_SIGNED_DATA = (0, 1, 1, 0)
"""The position at each level: TimeStampResp, its token, the token's content, SignedData (RFC 3161, RFC 5652)."""
_SETS = {0x31, 0xA0, 0xA1}
"""The tags of digestAlgorithms and signerInfos, of certificates, and of crls. No signature covers their order."""


def request(url: str, content: bytes) -> bytes:
    """Requests a TimeStampResp for ``content``. Raises `EnvironmentFailure` unless the response matches the request."""
    query = TimestampRequestBuilder().data(content).hash_algorithm(HashAlgorithm.SHA256).build()
    headers = {"Content-Type": "application/timestamp-query"}
    try:
        reply = http_request.ask(
            "POST", url, query.as_bytes(), timeout=TIMEOUT, headers=headers, use_proxy=True
        )
        if reply.status != 200:
            raise ValueError(f"HTTP {reply.status}")

        response = decode_timestamp_response(with_sorted_sets(reply.body))
        if response.status != _GRANTED:
            raise ValueError(
                f"refused with status {response.status}: {' '.join(response.status_string)}"
            )

        token = response.tst_info
        if token.nonce != query.nonce or token.message_imprint.message != sha256(content).digest():
            raise ValueError("its response is for another request")
    except (OSError, ValueError) as error:
        raise EnvironmentFailure(
            f"the authority {urlsplit(url).hostname} returned no time stamp ({error}); no pack was written",
            remedy="check the URL of --tsa, or pack without it",
        ) from error
    return reply.body


def load_roots(path: Path) -> list[x509.Certificate]:
    """Returns the certificates in a PEM file. Raises `UsageError`."""
    try:
        return x509.load_pem_x509_certificates(limits.read_bytes(path))
    except (OSError, ValueError) as error:
        remedy = "give the root certificate of the time stamp authority, in PEM form"
        raise UsageError(
            "no certificate can be read from the file", value=str(path), remedy=remedy
        ) from error


def verify(reply: bytes, content: bytes, roots: list[x509.Certificate]) -> datetime:
    """Returns when ``content`` existed, as attested by an authority that chains to one of the ``roots``. Raises
    `ValueError` with the reason."""
    response = decode_timestamp_response(with_sorted_sets(reply))
    if response.status != _GRANTED:
        raise ValueError("the authority rejected the request")

    try:
        VerifierBuilder(roots=roots).build().verify_message(response, content)
    except VerificationError as error:
        raise ValueError(str(error)) from error

    time: datetime = response.tst_info.gen_time
    return time


def with_sorted_sets(response: bytes) -> bytes:
    """Returns the response with the members of each SET in SignedData sorted. Anything else, such as a refusal, is
    returned unchanged. DER requires that order, and so does the parser of rfc3161-client. Some authorities send their
    certificates in chain order, which OpenSSL accepts."""
    start = 0
    end = len(response)
    try:
        for position in _TO_SIGNED_DATA:
            _, start, end = _elements(response, start, end)[position]
        result = bytearray(response)
        for tag, first, last in _elements(response, start, end):
            if tag in _SETS:
                bounds = [first, *(stop for _, _, stop in _elements(response, first, last))]
                result[first:last] = b"".join(sorted(response[a:b] for a, b in pairwise(bounds)))
    except IndexError:
        return response
    return bytes(result)


def _elements(data: bytes, start: int, end: int) -> list[tuple[int, int, int]]:
    """Returns the tag of each element between two offsets, with the start and the end of its content."""
    elements = []
    while start < end:
        tag = data[start]
        length = data[start + 1]
        start += 2
        if length & 0x80:  # the long form: the low bits count the bytes of the length
            size = length & 0x7F
            length = int.from_bytes(data[start : start + size])
            start += size
        if start + length > end:
            raise IndexError("an element is longer than its parent")

        elements.append((tag, start, start + length))
        start += length
    return elements
