"""``k8sha catalog``: lists every check with its title, its requirements and the mutants that it detects."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.registry import has_third_party_systems, systems
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.tables import markdown_table
from pytest_k8sha.rules import index_freshness
from pytest_k8sha.rules.catalogue import Catalogue
from pytest_k8sha.rules.check_index import bundled_checks

COLUMNS = ("id", "title", "suite", "severity", "impact", "requires", "controls", "mutants")
INDEX = Path(__file__).with_name("catalog_index.json")
"""The file and the mutants of each check, and the lint rules. ``ci/docs`` generates it."""


@click.command("catalog")
@click.argument("folders", nargs=-1, type=click.Path(path_type=Path, exists=True, file_okay=False))
@click.option("--markdown", is_flag=True, help="Print a Markdown table.")
@options.as_json
@options.debug
def catalog(folders: tuple[Path, ...], *, markdown: bool, as_json: bool) -> None:
    """List every check of the suites in FOLDERS (default: the bundled suites)."""
    stored = None if folders else index()
    if stored:
        catalogue = Catalogue({**bundled_checks()}, stored["places"], mutants=stored["mutants"])
    else:
        catalogue = read(folders)
    rows = described(catalogue)

    if as_json:
        console.dump(rows)
    elif markdown:
        console.say(_markdown(rows))
    else:
        console.table(
            ["id", "severity", "impact", "promise", "requires", "mutants"],
            [
                [
                    r["id"],
                    r["severity"],
                    r["impact"],
                    r["title"],
                    " ".join(r["requires"]),
                    len(r["mutants"]),
                ]
                for r in rows
            ],
        )
        console.say(f"{len(rows)} checks")


def index() -> dict[str, Any] | None:
    """Returns the content of `INDEX`, or None if a third-party system can add to it."""
    if has_third_party_systems():
        return None

    index_freshness.require_current(INDEX)
    index: dict[str, Any] = json.loads(INDEX.read_bytes())
    return index


def read(folders: tuple[Path, ...] = ()) -> Catalogue:
    """Returns the catalogue of the folders, or of the bundled suites, with the bundled mutants and those of all
    installed systems."""
    from pytest_k8sha.rules.mutants import of_system

    catalogue = Catalogue.of(folders or [bundled("suites")])
    named = [*mutants(bundled("fixtures")).items()]
    named += [
        (name, mutant.checks) for system in systems() for name, mutant in of_system(system).items()
    ]
    # A moved mutant also has its old path.
    pairs = {(name, check) for name, checks in named for check in checks}
    # In the order of their files.
    for name, check in sorted(pairs, key=lambda pair: f"{pair[0]}.yaml".split("/")):
        catalogue.mutants.setdefault(check, []).append(name)
    return catalogue


def mutants(fixtures: Path) -> dict[str, list[str]]:
    """Maps each mutant (``suite/name``) to the checks that must fail on it, sorted by mutant."""
    from pytest_k8sha.core import yaml_io

    checks_by_mutant = {}
    root = fixtures / "mutants"
    for path in sorted(root.rglob("*.yaml")):
        data = yaml_io.load(path.read_text(), scalars="k8sha")
        if isinstance(data, dict) and isinstance(data.get("checks"), list):
            name = path.relative_to(root).with_name(data.get("name") or path.stem)
            checks_by_mutant[name.as_posix()] = list(map(str, data["checks"]))
    return checks_by_mutant


def described(catalogue: Catalogue) -> list[dict[str, Any]]:
    """Returns one mapping per check, sorted by suite and id."""
    specs = sorted(catalogue.checks.values(), key=lambda spec: (spec.suite, spec.id))
    return [
        {
            **spec.as_dict(),
            "file": catalogue.places[spec.id],
            "mutants": catalogue.mutants.get(spec.id, []),
        }
        for spec in specs
    ]


def _markdown(rows: list[dict[str, Any]]) -> str:
    def cell(value: object) -> str:
        text = ", ".join(value) if isinstance(value, list) else str(value)
        return text.replace("|", "\\|")

    cells = [[cell(row[column]) for column in COLUMNS] for row in rows]
    return "\n".join(markdown_table(COLUMNS, cells))
