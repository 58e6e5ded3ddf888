"""The commands that only look something up import no checks and no large library."""

from __future__ import annotations

import io
import json
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner
from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from pytest_k8sha.checks import mutants
from pytest_k8sha.cli import catalog
from pytest_k8sha.cli.app import app
from pytest_k8sha.core.catalogue import index_file
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.lint import reference
from pytest_k8sha.results.terminal import screen
from tests import example_system

RECORD = str(next((Path(__file__).parents[1] / "compat" / "stored").rglob("record.jsonl")))
LARGE = (
    "pydantic",
    "pydantic_core",
    "rich.console",
    "pytest",
    "urllib3",
    "kubernetes",
    "pytest_k8sha.checks",
)
PROGRAM = """
import sys
from pytest_k8sha.cli.app import app
app.main(sys.argv[1:], standalone_mode=False)
print("\\n", *sys.modules)
"""


@pytest.fixture(autouse=True)
def _no_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`k8sha explain` would read the run that the demo leaves in the checkout."""
    monkeypatch.chdir(tmp_path)


def imported(program: str, *arguments: str) -> set[str]:
    done = processes.run([sys.executable, "-c", program, *arguments], timeout=120)
    return set(done.stdout.splitlines()[-1].split())


@pytest.mark.parametrize(
    "arguments",
    [
        ["catalog"],
        ["explain", "AVL-PDB-001"],
        ["explain", "single-replica"],
        ["findings", RECORD],
        ["rbac", "--json"],
    ],
    ids=lambda arguments: arguments[0],
)
def test_a_command_imports_no_check_and_no_large_library(arguments: list[str]) -> None:
    modules = imported(PROGRAM, *arguments)
    assert not modules & {*LARGE, "yaml", "jinja2", "pytest_k8sha.results.tracking.compare"}
    assert ("pytest_k8sha.systems" in modules) == (arguments[0] == "rbac")


def test_the_page_and_the_summary_need_no_client_and_no_pydantic() -> None:
    program = (
        "import sys, pathlib; from pytest_k8sha.results import load; "
        "from pytest_k8sha.results.html import run_page; from pytest_k8sha.results.terminal import overview; "
        "model = load([pathlib.Path(sys.argv[1])]); run_page.render(model); overview.Overview(model).lines(); "
        "print(*sys.modules)"
    )
    assert not imported(program, RECORD) & {*LARGE}


def test_the_index_has_what_importing_the_checks_gives() -> None:
    catalogue = mutants.catalogue_of()
    assert index_file.read()["lint_rules"] == reference.descriptions()
    assert json.loads(CliRunner().invoke(app, ["catalog", "--json"]).stdout) == json.loads(
        json.dumps(catalog.described(catalogue))
    )


def test_the_checks_of_a_third_party_system_are_listed_and_explained(tmp_path: Path) -> None:
    with example_system.installed(tmp_path):
        rows = json.loads(CliRunner().invoke(app, ["catalog", "--json"]).stdout)
        check = next(row for row in rows if example_system.MUTANT_NAME in row["mutants"])
        explained = json.loads(CliRunner().invoke(app, ["explain", check["id"], "--json"]).stdout)
    assert [entry["title"] for entry in explained["checks"]] == [check["title"]]


@pytest.mark.parametrize("width", [41, 60, 61, 200])
def test_a_table_has_the_layout_of_the_tables_of_rich(width: int) -> None:
    columns = ["id", "promise", "requires", "n"]
    rows = [
        [
            "a",
            "Every workload keeps an earlier revision " * 2 + "too",
            "kind:" + "x" * 45 + " metrics",
            "1",
        ]
    ]
    rows += [["東京", "two\nlines", "", "10"]]
    table, text = Table(*columns, box=SIMPLE_HEAD, pad_edge=False), io.StringIO()
    for column in table.columns:
        column.overflow = "fold"
    for row in rows:
        table.add_row(*row)
    Console(file=text, width=width, color_system=None).print(table)
    heading, body = screen.table(columns, rows, width)
    assert [*heading, *body] == text.getvalue().splitlines()


@pytest.mark.parametrize(("encoding", "rule"), [("utf-8", "─"), ("latin-1", "-")])
def test_a_table_is_drawn_with_the_characters_of_the_locale(encoding: str, rule: str) -> None:
    result = CliRunner(charset=encoding).invoke(app, ["catalog"])
    assert result.exit_code == 0
    assert set(result.stdout.splitlines()[2].strip()) == {rule}
