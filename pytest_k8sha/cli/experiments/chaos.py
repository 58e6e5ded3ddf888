"""``k8sha chaos``: experiments on the command line."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.experiments import chaos_run
from pytest_k8sha.core.errors import UsageError


@click.group("chaos", cls=options.Group, commands=[chaos_run.run])
def chaos() -> None:
    """Lint and run chaos experiments."""


@chaos.command("lint")
@click.argument("paths", nargs=-1, required=True, metavar="FILE…", type=options.PATH)
@click.option(
    "--sarif", is_flag=True, help="Print SARIF 2.1.0, and nothing else, to the standard output."
)
@click.option("--fix", is_flag=True, help="Apply automatic fixes to the files.")
@click.option("--strict", is_flag=True, help="Treat every warning as an error.")
@click.option(
    "--schemas",
    type=options.EXISTING_FOLDER,
    help="A folder with the CRDs of Chaos Mesh, to check fields against instead of the bundled schemas.",
)
@options.as_json
def lint(
    paths: tuple[Path, ...],
    *,
    sarif: bool,
    fix: bool,
    strict: bool,
    schemas: Path | None,
    as_json: bool,
) -> None:
    """Lint experiments without a cluster: manifests of Chaos Mesh, and K8shaExperiments.

    In a folder, every *.yaml, *.yml and *.json file below it is linted.

    Exit code 2 when a file cannot be read, 1 with errors, 5 without any experiment, else 0.
    """
    from pytest_k8sha.lint import output
    from pytest_k8sha.lint.chaos import linter
    from pytest_k8sha.lint.engine import source

    if sarif and as_json:
        raise UsageError(
            "the standard output is JSON or SARIF, not both", remedy="pass either --json or --sarif"
        )

    bundle = linter.load_schemas(schemas) if schemas else None
    fixed = []
    if fix:
        for path in source.listing(*paths).files:
            fixed += linter.fix_file(path, bundle)

    result = linter.lint(paths, bundle, strict=strict)
    if sarif:
        console.dump(output.sarif(result))
    elif as_json:
        console.dump(output.as_dict(result, fixed))
    else:
        console.say_all(output.text(result, fixed))

    sys.exit(result.exit_code)


@chaos.command("rules")
@click.option("--markdown", is_flag=True, help="Print the documentation of the rules.")
@options.as_json
def rules(*, markdown: bool, as_json: bool) -> None:
    """List every rule of the linter."""
    from pytest_k8sha.lint.chaos import linter

    all_rules = linter.rules()
    if as_json:
        fields = ("id", "severity", "title", "why", "remedy", "fix")
        entries = []
        for rule in all_rules:
            entries.append({field: getattr(rule, field) for field in fields})
        console.dump(entries)
        return

    if markdown:
        from pytest_k8sha.lint import reference  # imports the rules for manifests too

        console.say(reference.chaos_markdown().rstrip())
        return

    rows = []
    for rule in all_rules:
        fixable = "yes" if rule.fix else ""
        rows.append([rule.id, rule.severity, rule.title, fixable])
    console.table(["id", "severity", "problem", "--fix"], rows)
    console.say(f"{len(all_rules)} rules")
