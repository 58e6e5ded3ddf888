"""Durations in the syntax of Go, compared with an independent definition."""

from __future__ import annotations

import itertools
from decimal import Decimal

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from pytest_k8sha.core.kubernetes import go_durations
from tests.thorough import examples

UNITS = {
    "ns": 1,
    "us": 1000,
    "µs": 1000,
    "ms": 10**6,
    "s": 10**9,
    "m": 60 * 10**9,
    "h": 3600 * 10**9,
}


def brute(text: str) -> int | None:
    """The definition in words: a sign, then (number, unit) pairs in every way that the text can be cut into them."""
    body = text[1:] if text[:1] in ("+", "-") else text
    sign = -1 if text.startswith("-") else 1
    if body == "0":
        return 0
    cuts: list[tuple[int, Decimal]] = [(0, Decimal(0))]
    ends = set()
    while cuts:
        at, total = cuts.pop()
        if at == len(body) and at:
            ends.add(total)
        for unit, end in itertools.product(UNITS, range(at + 1, len(body))):
            digits = body[at:end]
            plain = digits.replace(".", "", 1)
            if plain and set(plain) <= set("0123456789") and body.startswith(unit, end):
                after = end + len(unit)
                # A unit goes on until the next digit or point: "m" is not a unit in "ms".
                if after == len(body) or body[after] in "0123456789.":
                    cuts.append((after, total + int(Decimal(digits) * UNITS[unit])))
    assert len(ends) <= 1
    whole = sign * int(ends.pop()) if ends else None
    return whole if whole is None or -(2**63) <= whole < 2**63 else None  # Go keeps it in 64 bits


@examples(45, 2000)
@given(st.text("0123456789.+-hmsnuµd ", max_size=8))
@example("3000000h")
def test_durations_against_a_brute_force_definition(text: str) -> None:
    """Short texts over the alphabet of durations: exactly those are accepted that can be cut into numbers and units."""
    assert go_durations.parse(text) == brute(text)


@examples(18, 1000)
@given(
    st.lists(
        st.tuples(st.integers(0, 10**4), st.sampled_from(sorted(UNITS))), min_size=1, max_size=5
    ),
    st.booleans(),
)
def test_durations_add_up(parts: list[tuple[int, str]], minus: bool) -> None:
    """The parts of a duration add up to its nanoseconds."""
    text = ("-" if minus else "") + "".join(f"{number}{unit}" for number, unit in parts)
    assert go_durations.parse(text) == (-1 if minus else 1) * sum(
        number * UNITS[unit] for number, unit in parts
    )


@pytest.mark.parametrize(
    ("text", "nanoseconds"),
    [
        ("1m30s", 90 * 10**9),
        (".5s", 5 * 10**8),
        ("1.s", 10**9),
        ("+5m", 300 * 10**9),
        ("-10m", -600 * 10**9),
        ("0", 0),
        ("-0", 0),
        ("2562047h47m16.854775807s", 2**63 - 1),
        ("2562047h47m16.854775808s", None),
        ("-2562047h47m16.854775808s", -(2**63)),
        ("9223372036854775808ns", None),
        ("", None),
        ("-", None),
        ("s", None),
        (".s", None),
        ("3", None),
        ("1d", None),
        ("1 m", None),
        ("1m ", None),
        ("1M", None),
        ("\uff11s", None),
        ("1m-30s", None),
    ],
)
def test_durations_at_the_borders(text: str, nanoseconds: int | None) -> None:
    """Go's own borders: signs, points, 64 bits, and digits of other scripts."""
    assert go_durations.parse(text) == nanoseconds
