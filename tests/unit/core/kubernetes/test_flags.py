"""The values of a container's flags."""

import pytest

from pytest_k8sha.core.kubernetes.flags import boolean_flag, command_line, flag_value, flag_values


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("--config=a=b", "a=b"),
        ("--config a", "a"),
        ("--config=a -c b", "b"),
        ("--config= a", ""),
        ("--config --debug", ""),
        ("--config", ""),
        ("--config-dir=a", None),
        ("dumb-init -- server --config a", "a"),
    ],
)
def test_the_value_of_a_flag(line: str, value: str | None) -> None:
    """It follows an equals sign or a space, and the last one counts."""
    assert flag_value(line.split(), "--config", "-c") == value


def test_a_repeated_flag_has_its_values_in_order() -> None:
    """A flag can end the command, and have its value in args."""
    container = {"command": ["server", "--source"], "args": ["a", "--source=b"]}

    assert flag_values(command_line(container), "--source") == ["a", "b"]


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("", None),
        ("--tls", True),
        ("--tls false", True),
        ("--tls=False", False),
        ("--tls --tls=0", False),
        ("--tls=false --tls", True),
    ],
)
def test_the_value_of_a_boolean_flag(line: str, value: bool | None) -> None:
    """Only a value after an equals sign turns it off."""
    assert boolean_flag(line.split(), "--tls") is value
