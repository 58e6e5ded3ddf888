"""``k8sha catalog``: lists every check with its title, its requirements and the mutants that it detects."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.catalogue import index_file
from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.registry import has_third_party_systems
from pytest_k8sha.core.tables import markdown_table

COLUMNS = ("id", "title", "suite", "severity", "impact", "requires", "controls", "mutants")


@click.command("catalog", cls=options.Command)
@click.argument("folders", nargs=-1, type=options.EXISTING_FOLDER)
@click.option("--markdown", is_flag=True, help="Print a Markdown table.")
@options.as_json
def catalog(folders: tuple[Path, ...], *, markdown: bool, as_json: bool) -> None:
    """List every check of the suites in FOLDERS (default: the bundled suites)."""
    rows = described(_catalogue(folders))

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


def _catalogue(folders: tuple[Path, ...]) -> Catalogue:
    if folders or has_third_party_systems():  # the index has neither
        from pytest_k8sha.checks import mutants

        return mutants.catalogue_of(folders)

    index = index_file.read()
    places = {check_id: node.partition("::")[0] for check_id, node in index["nodes"].items()}
    return Catalogue({**bundled_checks()}, places, mutants=index["mutants"])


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
