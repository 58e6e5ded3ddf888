"""``k8sha lint``: checks manifests before they are deployed."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.app import JSON
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.engine.finding import LintFinding


def _format(ctx: click.Context, _: click.Parameter, value: str) -> str:
    ctx.meta[JSON] = value != "text"
    return value


@click.command("lint")
@click.argument("paths", nargs=-1, required=True, metavar="PATH…", type=click.Path(path_type=Path, allow_dash=True))
@click.option(
    "--format",
    "format_",
    type=click.Choice(["text", "json", "sarif"]),
    default="text",
    show_default=True,
    is_eager=True,
    callback=_format,
    help="The output format: text, JSON, or SARIF 2.1.0.",
)
@click.option(
    "--namespace", "-n", default="", metavar="NAME", help="The namespace for objects that do not specify one."
)
@click.option("--fix", is_flag=True, help="Apply safe automatic fixes to the files.")
@click.option("--strict", is_flag=True, help="Treat every warning as an error.")
@options.debug
@click.pass_context
def lint(ctx: click.Context, paths: tuple[Path, ...], *, format_: str, namespace: str, fix: bool, strict: bool) -> None:
    """Check manifests without a cluster, with the same rules that check a cluster.

    PATH is a file, a folder with *.yaml, *.yml and *.json files, or - for the standard input, such as
    `helm template CHART | k8sha lint -`. Pass manifests that are deployed together in one call.

    Exit code 2 when an input cannot be read, 1 with errors, 5 when there was nothing to check, else 0.
    """
    import sys

    from pytest_k8sha.core import garbage_collection, limits
    from pytest_k8sha.rules.lint import files, fixes, linter, output

    if fix and any(str(path) == "-" or path.is_fifo() or path.is_char_device() for path in paths):
        raise UsageError("a pipe or the standard input cannot be fixed", remedy="pass files, or omit --fix")

    def run_linter() -> linter.Result:
        stdin = sys.stdin.buffer if Path("-") in paths else b""
        with suppress(MemoryError):  # memory is freed only once the exception is cleared
            return linter.lint(files.read(paths, stdin), namespace=namespace, strict=strict)
        raise UsageError(f"the input {limits.OUT_OF_MEMORY}")

    with garbage_collection.paused():
        result = run_linter()
        fixed: list[LintFinding] = []
        while fix and (written := fixes.write(result.findings)):  # a fixed object may have further findings
            fixed += written
            result = run_linter()
        if format_ == "sarif":
            console.dump(output.sarif(result))
        elif format_ == "json":
            console.dump(output.as_dict(result, fixed))
        else:
            console.raw("\n".join(output.text(result, fixed)))  # each line is escaped
    ctx.exit(result.exit_code)
