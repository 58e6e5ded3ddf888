"""Quantities are read and written exactly."""

from fractions import Fraction

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.quantity import format_quantity, parse


@pytest.mark.parametrize(
    ("text", "expected"),
    [("100m", Fraction(1, 10)), ("1.5Ki", 1536), ("1E3", 1000), ("1E", 10**18)],
)
def test_a_suffix_or_an_exponent_scales_the_number(text, expected):
    assert parse(text) == expected


@pytest.mark.parametrize("text", ["", "1K", "1GB", "1 Gi"])
def test_an_invalid_quantity_is_refused(text):
    with pytest.raises(UsageError):
        parse(text)


def test_a_fraction_is_rounded_up_to_thousandths():
    assert format_quantity(Fraction(1, 3)) == "334m"
