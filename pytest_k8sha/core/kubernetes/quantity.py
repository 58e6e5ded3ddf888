"""Kubernetes quantities, exactly (https://kubernetes.io/docs/reference/kubernetes-api/common-definitions/quantity/)."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable
from fractions import Fraction
from functools import lru_cache

from pytest_k8sha.core.errors import UsageError

_FORM = re.compile(r"([+-]?(?:\d+\.?\d*|\.\d+))(?:([eE][+-]?\d+)|([numkMGTPE]|[KMGTPE]i)?)")

_FACTORS = {
    "": Fraction(1),
    "n": Fraction(1, 10**9),
    "u": Fraction(1, 10**6),
    "m": Fraction(1, 1000),
    **{name: Fraction(1000**power) for power, name in enumerate("kMGTPE", 1)},
    **{f"{name}i": Fraction(1024**power) for power, name in enumerate("KMGTPE", 1)},
}


def is_quantity(text: str | float) -> bool:
    return _FORM.fullmatch(str(text).strip()) is not None


def parse(text: str | float) -> Fraction:
    """``"500m"`` → 1/2, ``"1Gi"`` → 1073741824. Raises `UsageError` for an invalid quantity."""
    return _parse(str(text))


@lru_cache(maxsize=1024)
def _parse(text: str) -> Fraction:
    match = _FORM.fullmatch(text.strip())
    if not match:
        raise UsageError("invalid quantity", value=text, allowed=["500m", "2", "1Gi", "1e3"])

    number, exponent, suffix = match.groups()
    scale = Fraction(10) ** int(exponent[1:]) if exponent else _FACTORS[suffix or ""]
    return Fraction(number) * scale


def strictest(
    limits: Iterable[tuple[str, str | float]],
    choose: Callable[[Fraction, Fraction], Fraction] = min,
) -> dict[str, Fraction]:
    """Merges pairs of a resource and a quantity. If a resource occurs several times, ``choose`` says which counts."""
    merged: dict[str, Fraction] = {}
    for resource, text in limits:
        value = parse(text)
        merged[resource] = choose(value, merged.get(resource, value))
    return merged


def format_quantity(value: Fraction) -> str:
    """The shortest exact form: whole numbers, else thousandths (rounded up, as the API server does)."""
    if value.denominator == 1:
        return str(value.numerator)
    return f"{-(-value.numerator * 1000 // value.denominator)}m"


def scaled(value: int | str | None, total: int, *, up: bool) -> int:
    """The value of an IntOrString: a number, or a percentage of ``total`` that is rounded ``up`` or down. Invalid text
    counts as 0."""
    if not isinstance(value, str):
        return 0 if value is None else value

    digits = value.removesuffix("%")
    if not value.endswith("%") or not digits.isdigit():
        return 0

    share = int(digits) * total / 100
    return math.ceil(share) if up else math.floor(share)
