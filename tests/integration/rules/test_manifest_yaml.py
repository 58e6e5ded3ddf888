"""Both YAML readers and the writer agree with kubectl, which needs no server for this."""

from __future__ import annotations

import json
import os
from itertools import product
from pathlib import Path
from random import Random
from typing import Any

import pytest

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.yaml_io import tree
from tests.integration.helpers.kubectl_program import kubectl  # noqa: F401

HEAD = "apiVersion: example.com/v1\nkind: Sample\nmetadata: {name: sample}\n"
WORDS = """
    y Y yes Yes YES yEs n N no No NO on On ON off Off OFF true True TRUE false False FALSE t f nULL inf nan =
    0644 0o644 0O644 089 0X1F 0B11 0b-1 -0b11 1_000 .5_0 1234e56 1e999 1e-999 1.30 -0.0 1e20 1e21 0x1p4
    2026-01-01 2026-01-01T10:00:00Z 12:30 1:30.5 1.2.3 9223372036854775807 -9223372036854775809
    18446744073709551616 0x1FFFFFFFFFFFFFFFF +0xFFFFFFFFFFFFFFFF 1234567890123456789.0
"""
CONSTRUCTS = [
    "[~, null, Null, NULL, 'y', \"1e3\"]",
    "[!!str 1, !!int '3', !!float 3, !!bool y, !!null ~, !!timestamp 2026-01-01]",
    "[! 4, !other 4, !other [1], !!set {a, b}]",
    "[!!binary aGk=, !!binary 4oI=]",
    "{'on': 1, !!str off: 2, .inf: 3, .nan: 4}",
    "[&word on, {*word : 1}, {&key 1e6: 1}, *key]",
    "{a: 1, <<: {a: 2, b: 2}, b: 3}",
    "{<<: [{a: 1}, {a: 2, b: 2}], <<: {b: 3}}",
    "{!!merge <<: {a: 1}, '<<': 2}",
    "{<<: []}",
]
INVALID = [
    ".inf",
    ".nan",
    "{~: 1}",
    "{9223372036854775808: 1}",
    "!!int 1.5",
    "!!binary a",
    "{<<: 1}",
    "{[a]: 1}",
]


@pytest.fixture
def convert(kubectl: Path, tmp_path: Path) -> Any:  # noqa: F811
    """Returns a function that has kubectl print a manifest as JSON."""

    def run(text: str) -> Any:
        path = tmp_path / "manifest.yaml"
        path.write_text(text)
        options = ["--local", "--output=json", f"--kubeconfig={os.devnull}", f"--filename={path}"]
        return processes.run([str(kubectl), "label", *options, "a=b"], timeout=60, check=False)

    return run


@pytest.fixture
def scalars(random: Random) -> list[str]:
    """The special words, each short text that may be a number, and random floats."""
    texts = WORDS.split()
    for length in range(1, 5):
        texts += map("".join, product("018_.+-exob", repeat=length))

    for _ in range(500):
        texts.append(
            f"{random.uniform(-10, 10):.{random.randrange(12)}f}e{random.randrange(-50, 50)}"
        )

    # These are syntax.
    return [text for text in texts if text != "-" and not text.startswith("---")]


def typed(values: list[Any]) -> list[str]:
    """Returns texts in which 1, 1.0 and true differ. An integer of more than 64 bits is a float to Kubernetes."""

    def number(text: str) -> float:
        return int(text) if -(2**63) <= int(text) < 2**63 else float(text)

    normalized = json.loads(json.dumps(values), parse_int=number)
    return [json.dumps(value, sort_keys=True) for value in normalized]


def test_values_and_keys_are_read_as_kubectl_reads_them(convert: Any, scalars: list[str]) -> None:
    items = [f"{scalar}: {scalar}" for scalar in scalars] + CONSTRUCTS
    text = HEAD + "spec:\n" + "".join(f"- {item}\n" for item in items)
    expected = typed(json.loads(convert(text).stdout)["spec"])

    (document,), mistakes = tree.parse(text)

    assert mistakes == []
    assert typed(document.root.plain()["spec"]) == expected
    assert typed(yaml_io.load(text)["spec"]) == expected


@pytest.mark.parametrize("value", INVALID)
def test_what_kubectl_rejects_is_rejected(convert: Any, value: str) -> None:
    text = f"{HEAD}spec: {value}\n"
    assert "error converting YAML to JSON" in convert(text).stderr

    _, mistakes = tree.parse(text)

    assert [mistake.line for mistake in mistakes] == [4]
    with pytest.raises(yaml_io.InvalidYaml):
        yaml_io.load(text)


@pytest.mark.parametrize("flow_style", [False, None])
def test_kubectl_reads_back_what_is_written(
    convert: Any, scalars: list[str], flow_style: bool | None
) -> None:
    strings = [*scalars, "", "~", "null", "<<", ".inf", "+.inf", "a\n---\nb"]
    spec = [{string: string} for string in strings] + [True, None, 1, 0.5, 1e-7, 1e30]

    text = HEAD + yaml_io.dump({"spec": spec}, default_flow_style=flow_style)

    assert typed(json.loads(convert(text).stdout)["spec"]) == typed(spec)
