"""Scalars and keys mean what they mean to kubectl. tests/integration/rules/test_manifest_yaml.py asks the program."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.yaml_scalars import TAG_PREFIX, InvalidScalar, key_of, value_of


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("y", True),
        ("n", False),
        ("~", None),
        ("0644", 420),
        ("089", 89),
        ("1_000", 1000),
        ("3.0", 3),
        ("1e3", 1000),
        ("+.5", 0.5),
        ("1234e56", 1.234e59),
    ],
)
def test_a_scalar_without_quotes_has_kubectls_value_and_type(text: str, expected: object) -> None:
    value = value_of(text)

    assert value == expected
    assert type(value) is type(expected)


@pytest.mark.parametrize(
    "text",
    ["yEs", "2026-01-01", "12:30", "1.2.3", "0x", "1e999", pytest.param("9" * 5000, id="long")],
)
def test_other_scalars_are_strings(text: str) -> None:
    assert value_of(text) == text


def test_a_quoted_scalar_is_a_string() -> None:
    assert value_of("y", quoted=True) == "y"


@pytest.mark.parametrize(
    ("text", "expected"),
    [("on", "true"), ("010", "8"), ("1.30", "1.3"), ("1e6", "1e+06"), ("app", "app")],
)
def test_a_key_is_converted_back_to_a_string(text: str, expected: str) -> None:
    assert key_of(text) == expected


@pytest.mark.parametrize("name", ["int", "float", "bool", "null", "binary"])
def test_a_value_that_does_not_match_its_tag_is_not_quoted_in_the_error(name: str) -> None:
    with pytest.raises(InvalidScalar) as caught:
        value_of("hunter2", TAG_PREFIX + name)

    assert "hunter2" not in str(caught.value)
