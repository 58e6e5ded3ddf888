"""A value in a command stays one argument, and is never read as an option or as shell syntax."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pytest_k8sha.core import commands
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.text import one_line
from pytest_k8sha.results import labels
from pytest_k8sha.results.fixes import fix_text
from pytest_k8sha.results.terminal import screen
from tests.hostile_names import names


def test_a_shell_reads_each_quoted_name_back_after_it_was_printed(tmp_path):
    values = [name for name in names(300) if "\0" not in name and not name.endswith("\n")]
    script = "\n".join(one_line(f"printf '%s\\0' {commands.quote(value)}") for value in values)
    assert (
        processes.run(["sh"], stdin=script.encode(), cwd=tmp_path, timeout=60).stdout.split("\0")[
            :-1
        ]
        == values
    )
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("template", "values", "expected"),
    [
        ("tool -n {} get {}", ["shop", "a b"], ["tool", "-n", "shop", "get", "a b"]),
        ("tool -n {} get", ["--all"], ["tool", "-n=--all", "get"]),
        ("tool --name={} type/{}", ["-x", "-y"], ["tool", "--name=-x", "type/-y"]),
        (
            "tool get {} {} --until DATE",
            ["--all", "b"],
            ["tool", "get", "--until", "DATE", "--", "--all", "b"],
        ),
        ("tool -- {}", ["-x"], ["tool", "--", "-x"]),
        ("tool {}", [[Path("-x"), Path("y")]], ["tool", "./-x", "y"]),
        (
            "tool {} get",
            [commands.options(a="-x", b="", c_d=[1, 2])],
            ["tool", "--a=-x", "--c-d=1", "--c-d=2", "get"],
        ),
        ("tool {} {}", ["{}", ""], ["tool", "{}", ""]),
    ],
)
def test_a_value_is_never_an_option(template, values, expected):
    assert commands.argv(template, *values) == expected


@pytest.mark.parametrize("name", ["--all", "-n=kube-system", "-A"])
def test_a_fix_attaches_a_name_with_a_dash_to_its_type(name):
    line = fix_text.command(
        Change("delete", "rbac.authorization.k8s.io/v1", "ClusterRoleBinding", name)
    )
    assert line.split() == [
        "kubectl",
        "delete",
        f"clusterrolebinding.v1.rbac.authorization.k8s.io/{name}",
    ]


def test_a_fix_that_redaction_changed_has_a_warning():
    """Its command would write the mask to the cluster."""
    change = Change(
        "patch", "v1", "Service", "web", "shop", {"spec": {"selector": {"api-token": "issuer"}}}
    )
    stored = Change(**Redactor().redact(json.loads(json.dumps(vars(change)))))
    assert (
        len(fix_text.warnings(Fix("", (change,)))),
        len(fix_text.warnings(Fix("", (stored,)))),
    ) == (0, 1)


@pytest.mark.parametrize("name", ["web", "a `b` c's  d", "long-" * 30])
def test_wrapping_and_truncation_keep_or_drop_a_command_as_a_whole(name):
    command = commands.command("kubectl delete pods -n shop -l {} --dry-run=server", name)
    for padding in range(0, 120, 7):
        text = f"{'a ' * padding}run `{command}`, and read {'what it prints ' * 20}"
        assert any(command in line for line in screen.wrap(text, "  "))
        for shown in (
            *screen.wrap(text, limit=2, suffix=" [id]"),
            screen.cut(text, 1),
            labels.cut(text, 100),
        ):
            assert command in shown or not ("kubectl" in shown or "--dry-run" in shown)


def test_a_fix_with_a_placeholder_of_a_snapshot_has_a_warning():
    change = Change(
        "patch",
        "v1",
        "Service",
        "web",
        "shop",
        {"spec": {"selector": {"a": f"redacted-{'0' * 16}"}}},
    )
    assert len(fix_text.warnings(Fix("", (change,)))) == 1
