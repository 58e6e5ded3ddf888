"""The linter's reading of shell scripts, compared with what bash does."""

from __future__ import annotations

import os
import re
import shutil
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.lint.containers import backups
from pytest_k8sha.lint.containers.pods import script_of
from pytest_k8sha.lint.engine.finding import FieldPath
from pytest_k8sha.models.scripts import shell
from tests.platforms import linux_scripts

pytestmark = linux_scripts


@pytest.mark.parametrize(
    ("text", "programs", "variables"),
    [
        ("a 'b | c $X' \"d; $Y\" \\$Z # e | f $W", "a", "Y"),
        ('A=1 exec timeout -s KILL 5 /bin/a "${B:-$C}" ${D}x \\\n  --more', "a", "D"),
        ('a "$(b "$X" | c)" `d` <(e) $((1 << 2))', "a b c d e", "X"),
        ("a <<EOF | b\nc $X $(d)\nEOF\ne <<-'EOF'\n\tf $Y\n\tEOF\ng", "a b d e g", "X"),
        ('case "$1" in\n  a|b) c ;;\n  # (comment)\n  *) d\nesac; e', "c d e", ""),
        ("[[ $X =~ ^(a|b)$ && $Y < 2 ]] || a", "[[ a", "X Y"),
        ("f() { a; }\nfunction g {\n b\n}\n( c ) && list=(d $X) e", "a b c e", "X"),
        ("for ((i = 0; i < 2; i++)); do a; done; for b in $X; do c; done 2>&1", "for a for c", "X"),
        ("if ! a; then b; elif c; then d; else e; fi; while f; do g; done", "a b c d e f g", ""),
        ("a | b | c\nd > f\ne", "a b c d e", ""),
        ('a "`b` `c`" $X/$Y.gz', "a b c", "X Y"),
        ("{{ inputs.setup }}\na größer {{ b }} {\U0010ffff $X", "{{ inputs.setup }} a", "X"),
        ('exec 3<>/dev/a; [ -n "$X" 2>/dev/null ]', "[", "X"),
        ("f() { a; }; B=1 f $X", "a", "X"),
        ("a <<EOF\n  $X\nEOF", "a", "X"),
        (
            "f() { a; }; b; f; P=/bin/c; $P; sh -ec 'd $X'; command -v e",
            "b a c sh d command",
            "P X",
        ),
    ],
)
def test_commands_and_expanded_variables(text: str, programs: str, variables: str) -> None:
    commands = shell.parse(text)
    assert commands is not None
    assert [command.program for command in commands if command.program] == re.findall(
        r"\{\{.*?\}\}|\S+", programs
    )
    assert [
        name for c in commands for name in (*c.variables, *c.input_variables)
    ] == variables.split()


@pytest.mark.parametrize(
    "text", ["a 'b", 'a "$(b"', "if a; then b", "a; fi", "a <<EOF\nb", "$(" * 50, '"${' * 50]
)
def test_broken_syntax_gives_no_commands(text: str) -> None:
    assert shell.parse(text) is None


def test_lines_count_from_characters_not_bytes() -> None:
    commands = shell.parse("a '✓✓✓'\nb ü \\\n c\nsh -c '\nd'") or ()
    assert [(c.line, c.arguments) for c in commands if c.program in {"b", "d"}] == [
        (1, ["b", "ü", "c"]),
        (4, ["d"]),
    ]


@pytest.mark.parametrize(
    "text", ["a|" * 90_000, ("x=(" + "a" * 40) * 3900, "a) " * 3900, "a <<E " * 500], ids=len
)
def test_a_text_that_is_slow_to_parse_is_refused(text: str) -> None:
    assert shell.parse(text) is None


def test_a_huge_script_is_not_parsed() -> None:
    """Some rules compare each command with the rest of the script."""
    assert shell.parse("a;" * shell.MAX_COMMANDS) is not None
    assert shell.parse("a;" * 2 * shell.MAX_COMMANDS) is None
    assert shell.parse("a" * (shell.MAX_LENGTH + 1)) is None


TOKENS = [
    *"a \n;|&()<>'\"`$\\#={}!",
    "$(",
    "${",
    "<<",
    "[[",
    "]]",
    "case ",
    " in ",
    "esac",
    "if ",
    "then ",
    "fi",
    "function",
]


@given(st.lists(st.sampled_from(TOKENS), max_size=25).map("".join))
def test_any_text_is_parsed_or_refused(text: str) -> None:
    assert all(0 <= command.line <= text.count("\n") for command in shell.parse(text) or ())


SCRIPTS = [
    "pg_dump | gzip > out",
    "set -e; pg_dump | gzip > out; echo done",
    "set -o pipefail; pg_dump | gzip > out",
    "set -o pipefail; pg_dump | gzip > out; echo done",
    "set -euo pipefail; pg_dump | gzip > out; echo done",
    "set -o errexit -o pipefail; pg_dump | gzip > out; echo done",
    "if pg_dump | gzip > out; then echo done; else exit 1; fi",
    'pg_dump | gzip > out; exit "${PIPESTATUS[0]}"',
    "pg_dump > out",
    "pg_dump > out; echo done",
    "pg_dump > out; rm -f old",
    "pg_dump > out && echo done",
    "pg_dump > out; gzip out && echo done",
    "pg_dump > out || exit 1; echo done",
    "pg_dump > out || { echo failed; exit 1; }; echo done",
    "pg_dump > out || echo failed",
    "set -e; pg_dump > out || true; echo done",
    "set -e; pg_dump > out && gzip out; echo done",
    'pg_dump > out; code=$?; echo done; exit "$code"',
    "if true; then pg_dump > out; else echo skipped; fi",
    "if true; then pg_dump > out; fi; echo done",
    "for name in a b; do pg_dump > $name; echo next; done",
    "{ pg_dump > out; } && echo done",
    "f() { pg_dump > out; }; echo start; f",
    "pg_dump > out; if [ ! -s out ]; then exit 1; fi; echo done",
    "trap 'exit 1' ERR; pg_dump > out; echo done",
    "( pg_dump ) | gzip > out",
    "set -e; { echo start; pg_dump; } | gzip > out",
    "set -eo pipefail; { echo start; pg_dump; } | gzip > out; echo done",
    "for name in a b; do pg_dump; done | gzip > out",
    "f() { pg_dump; }; f | gzip > out",
    "f() { pg_dump > out; }; f; echo done",
    "f() { pg_dump > out || return 1; echo done; }; f",
    "f() { pg_dump > out; echo done; }; f",
    "f() { echo start; pg_dump > out; }; if f; then echo done; else false; fi",
    "f() { echo start; pg_dump > out; }; f || exit 1; echo done",
    "set -o pipefail; bash -c 'pg_dump | gzip > out'",
    "bash -o pipefail -c 'pg_dump | gzip > out'",
    "set -e; bash -c 'pg_dump > out; echo done'",
    "set -e; bash -c 'pg_dump > out'; echo done",
    "bash -ec 'pg_dump > out; echo done'",
    "bash -c pg_dump | gzip > out",
    "dump='pg_dump -Fc'; timeout 9 $dump | gzip > out",
]


@pytest.mark.parametrize("text", SCRIPTS)
def test_a_hidden_failure_is_reported_exactly_if_bash_exits_with_0(
    text: str, tmp_path: Path
) -> None:
    """The script really runs, with a ``pg_dump`` that fails."""
    if not (bash := shutil.which("bash")):
        pytest.skip("not run: bash is not installed")
    (tmp_path / "pg_dump").symlink_to(shutil.which("false") or "")
    environment = {"PATH": f"{tmp_path}{os.pathsep}{os.defpath}"}
    code = processes.run(
        [bash, "-c", text], timeout=30, env=environment, cwd=tmp_path, check=False
    ).code
    mistakes = list(
        backups.script_mistakes(script_of(["bash", "-c", text], [FieldPath({})] * 3, "command"))
    )
    assert bool(mistakes) == (code == 0)
