"""YAML is read as its author meant it, or refused with the cause."""

import json
from typing import Any

import pytest
import yaml

from pytest_k8sha.core import durations, yaml_io
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.plan_file import PlanModel, Seconds
from pytest_k8sha.core.yaml_io import models


class Sample(PlanModel):
    name: str = ""
    count: int = 0
    price: float = 0
    flag: bool = False
    wait: Seconds = 0
    names: list[str] = []  # noqa: RUF012 - pydantic copies it
    manifest: dict[str, Any] = {}  # noqa: RUF012


@pytest.mark.parametrize(
    "text",
    [
        "a: &a {x: 1, y: 2}\nb: &b {y: 3, z: 4}\nc: {w: 0, <<: [*a, *b], x: 5}\n",
        "[~, null, '', yes, Off, 0644, 0x1f, 1_000, 1.5e+3, .inf, '1', !!str 2, !!int '3', ! 4, '<<']",
        "a: |\n  one\n  two\nb: >-\n  three\n  four\n'<<': {c: d}\n",
        "{a: b:c, d: http://e}",
    ],
    ids=["merge-keys", "scalars-and-tags", "block-scalars", "colons-in-values"],
)
def test_our_own_files_have_the_values_and_key_order_of_pyyaml(text):
    loaded = yaml_io.load(text, scalars="k8sha")

    assert json.dumps(loaded) == json.dumps(yaml.safe_load(text))


def test_the_prefix_0o_marks_an_octal_number_as_for_kubectl():
    assert yaml_io.load("[0o644, '0o644']") == [420, "0o644"]


def test_an_anchor_can_be_defined_again():
    assert yaml_io.load("[&a 1, *a, &a [2], *a]") == [1, 1, [2], [2]]


def test_the_forms_that_only_libyaml_refuses_still_open():
    """Stored plans and exceptions can have them."""
    text = 'gate: {token:}\nreason: "\\ud83d\\ude80"\n'

    assert yaml_io.load(text) == {"gate": {"token": None}, "reason": "🚀"}


def test_an_escaped_surrogate_pair_is_one_character():
    assert yaml_io.load(json.dumps({"a": "🚀"})) == {"a": "🚀"}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("name: no\nflag: no", {"name": "no", "flag": False}),
        ("names: [on, 1.30, 007, 1:30]", {"names": ["on", "1.30", "007", "1:30"]}),
        ("count: 010\nprice: 1.50\nwait: 0.50", {"count": 10, "price": 1.5, "wait": 0.5}),
        ("manifest: {paused: yes, mode: 0644}", {"manifest": {"paused": True, "mode": 420}}),
        ("<<: {name: &v 1.30}\nnames: [*v]", {"name": "1.30", "names": ["1.30"]}),
        ("---\n---\nname: a\n---\n", {"name": "a"}),
    ],
    ids=["string-or-boolean", "strings", "numbers", "untyped", "alias", "empty-documents"],
)
def test_scalars_are_read_by_the_type_of_their_field(text, expected):
    sample = models.load_text(text, "input.yaml", Sample)

    assert sample.model_dump(exclude_unset=True) == expected


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("wait", "no"),
        ("wait", "true"),
        ("wait", "1:30"),
        ("wait", ".nan"),
        ("wait", ".inf"),
        ("wait", "-5"),
        ("count", "yes"),
        ("price", "off"),
    ],
)
def test_an_invalid_number_is_reported_at_its_field(field, value):
    with pytest.raises(FileProblems) as caught:
        models.load_text(f"{field}: {value}", "input.yaml", Sample)

    (problem,) = caught.value.problems
    assert problem.line == 1
    assert problem.field == field


@pytest.mark.parametrize("text", ["9" * 400 + "s", "99999999999d"], ids=["float", "date"])
def test_a_duration_that_would_overflow_is_invalid(text):
    assert durations.seconds(text) is None


@pytest.mark.parametrize(
    ("text", "line", "cause"),
    [
        ("a: 1\nb:\u00a02\nc: 3\n", 2, "no-break space"),
        ("a:\n- b:\u00a01\n  c: 2\n", 2, "no-break space"),
        ("a: 1\nb\uff1a2\nc: 3\n", 2, "fullwidth colon"),
        ("```yaml\na: 1\n```\n", 1, "code fence"),
        ("a:\n\tb: 1\n", 2, "tab"),
        ("a: 1\nb: \x1b\n", 2, "U+001B"),
    ],
    ids=["no-break-space", "nested-no-break-space", "colon", "code-fence", "tab", "escape"],
)
def test_a_syntax_error_names_an_invisible_cause(text, line, cause):
    """The line is that of the character, not that on which the parser gave up."""
    with pytest.raises(yaml_io.InvalidYaml) as caught:
        yaml_io.load(text)

    assert caught.value.line == line
    assert cause in caught.value.message


def test_a_no_break_space_is_named_even_if_the_yaml_is_valid():
    """The key and the value have become one string."""
    with pytest.raises(FileProblems, match=r"manifest: .*no-break space"):
        models.load_text("manifest:\n  a:\u00a0b\n", "input.yaml", Sample)
