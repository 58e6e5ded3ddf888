"""Sorts the SETs of a time stamp response as DER requires.

Some authorities send their certificates in chain order. OpenSSL accepts that; the parser of rfc3161-client does not.
"""

from __future__ import annotations

from itertools import pairwise

_TO_SIGNED_DATA = (0, 1, 1, 0)
"""The position at each level: TimeStampResp, its token, the token's content, SignedData (RFC 3161, RFC 5652)."""
_SETS = {0x31, 0xA0, 0xA1}
"""The tags of digestAlgorithms and signerInfos, of certificates, and of crls. No signature covers their order."""


def with_sorted_sets(response: bytes) -> bytes:
    """Returns the response with the members of each SET in SignedData sorted. Anything else, such as a refusal, is
    returned unchanged."""
    start, end = 0, len(response)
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
        tag, length = data[start], data[start + 1]
        start += 2
        if length & 0x80:
            size = length & 0x7F
            length = int.from_bytes(data[start : start + size])
            start += size
        if start + length > end:
            raise IndexError("an element is longer than its parent")
        elements.append((tag, start, start + length))
        start += length
    return elements
