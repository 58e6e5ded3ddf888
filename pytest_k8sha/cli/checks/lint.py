"""``k8sha lint``: checks manifests before they are deployed."""

from __future__ import annotations

import gc
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.app import JSON
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.linter import Result
    from pytest_k8sha.lint.results.baseline import Baseline
    from pytest_k8sha.results.exceptions import Rule


def _format(ctx: click.Context, _: click.Parameter, value: str) -> str:
    """Tells the error handler that every format except text needs JSON on the standard output."""
    ctx.meta[JSON] = value != "text"
    return value


@click.command("lint", cls=options.Command)
@click.argument(
    "paths",
    nargs=-1,
    required=True,
    metavar="PATH…",
    type=click.Path(path_type=Path, allow_dash=True),
)
@click.option(
    "--format",
    "format_",
    type=click.Choice(["text", "json", "sarif", "openreports"]),
    default="text",
    show_default=True,
    is_eager=True,
    callback=_format,
    help="The output format: text, JSON, SARIF 2.1.0, or OpenReports.",
)
@click.option(
    "--namespace",
    "-n",
    default="",
    metavar="NAME",
    help="The namespace for objects that do not specify one.",
)
@click.option("--fix", is_flag=True, help="Apply safe automatic fixes to the files.")
@click.option("--strict", is_flag=True, help="Treat every warning as an error.")
@click.option(
    "--fail-on",
    type=click.Choice(["error", "broken", "new"]),
    multiple=True,
    help="What causes exit code 1: any error (the default), or only what is broken: refused, or never able to start, "
    "route, fire or restore. With --baseline or --since, only new findings count; new alone means any new error.",
)
@click.option(
    "--baseline",
    type=options.FILE,
    help="Fail only on findings that are not in this file, which --format json wrote.",
)
@click.option(
    "--since",
    metavar="REVISION",
    help="Fail only on findings that this Git revision does not have.",
)
@options.exceptions
def lint(
    paths: tuple[Path, ...],
    *,
    format_: str,
    namespace: str,
    fix: bool,
    strict: bool,
    fail_on: tuple[str, ...],
    baseline: Path | None,
    since: str | None,
    exceptions: Path | None,
) -> None:
    """Check manifests without a cluster, with the same rules that check a cluster.

    PATH is a file, a folder with *.yaml, *.yml and *.json files, or - for the standard input, such as
    `helm template CHART | k8sha lint -`. Pass manifests that are deployed together in one call.

    Exit code 2 when an input cannot be read, 1 with errors, 5 when there was nothing to check, else 0. With --fail-on
    broken, --baseline or --since, the output is short, and the exit code is 2 when a path or the revision does not
    exist, 3 when git fails, 1 when a finding fails, 5 when there are manifests and none could be checked, else 0.
    """
    from pytest_k8sha.core.runtime import garbage_collection
    from pytest_k8sha.lint import fixes
    from pytest_k8sha.lint.engine import fixer

    has_pipe = any(str(path) == "-" or path.is_fifo() or path.is_char_device() for path in paths)
    if fix and has_pipe:
        raise UsageError(
            "a pipe or the standard input cannot be fixed", remedy="pass files, or omit --fix"
        )

    if since is not None and (baseline or has_pipe or not since or since.startswith("-")):
        raise UsageError(
            "--since needs a revision, and excludes --baseline and the standard input", value=since
        )

    if "new" in fail_on and not (baseline or since):
        raise UsageError(
            "--fail-on new needs an earlier result",
            remedy="add --since REVISION or --baseline FILE",
        )

    rules = _read_rules(exceptions)
    counted = "broken" if "broken" in fail_on and "error" not in fail_on else "error"
    run = partial(run_linter, paths, namespace, strict=strict, test_data=counted == "error")

    with garbage_collection.paused():
        result = run()
        fixed: list[LintFinding] = []
        # An object may have further findings once it is fixed, so lint again until no fix is written.
        while fix:
            classified = _classify(replace(result, notes=[]), rules)
            written = fixer.write(classified.findings, fixes.is_safe)
            if not written:
                break
            fixed += written
            result = run()

        result.fail_on = counted
        result.compared = bool(baseline or since)
        earlier = None
        if result.compared:
            earlier = _earlier(result, baseline, str(since), paths, namespace)
        if earlier:
            result.findings += result.renderings.regressions(earlier.renderable)
        # Classifying imports the reports, which a plain run does without, to start faster.
        if rules or result.is_gate or format_ == "json":
            _classify(result, rules)
        if earlier:
            earlier.mark_new(result)

        shown = result.merged() if format_ in {"text", "sarif"} else result
        _show(shown, fixed, format_)
        # Otherwise the collector scans all documents once, just before the command ends.
        gc.freeze()

    click.get_current_context().exit(result.exit_code)


def _read_rules(exceptions: Path | None) -> list[Rule]:
    """Returns the exceptions of the given file, else of the default one."""
    from pytest_k8sha.lint.sources import unrendered

    if not exceptions:
        default = inputs.EXCEPTIONS
        # A file with the default name may be a manifest, such as Kyverno's PolicyExceptions.
        if not default.exists() or unrendered.KIND.search(unrendered.text_of(default)):
            return []

    _, rules = inputs.read_exceptions(exceptions) or (None, [])
    return rules


def run_linter(
    paths: Sequence[Path], namespace: str, *, strict: bool = False, test_data: bool = True
) -> Result:
    """Reads and lints the paths. Raises `UsageError` if they do not fit into memory."""
    from pytest_k8sha.core import limits
    from pytest_k8sha.lint import linter
    from pytest_k8sha.lint.sources import files

    stdin = sys.stdin.buffer if Path("-") in paths else b""
    with suppress(MemoryError):  # memory is freed only once the exception is cleared
        return linter.lint(
            files.read(paths, stdin, test_data=test_data), namespace=namespace, strict=strict
        )

    raise UsageError(f"the input {limits.OUT_OF_MEMORY}")


def _classify(result: Result, rules: list[Rule]) -> Result:
    from pytest_k8sha.lint.results.problems import classify

    classify(result, rules)
    return result


def _earlier(
    result: Result, file: Path | None, revision: str, paths: Sequence[Path], namespace: str
) -> Baseline:
    """Returns the result in the baseline file, or else that of the revision."""
    from pytest_k8sha.core.git.git_revision import checked_out
    from pytest_k8sha.core.text import listed
    from pytest_k8sha.lint.results import baseline

    if file:
        return baseline.load(file)

    with checked_out(revision, paths) as earlier_paths:
        earlier = _classify(
            run_linter(earlier_paths, namespace, test_data=result.fail_on == "error"), []
        )

    unread = sorted(earlier.unread - {*map(os.path.relpath, result.unread)})
    if unread:
        result.notes.append(
            f"not read or rendered at {revision}, so all their findings are new: {listed(unread)}"
        )

    entries = [baseline.Entry.of(finding.as_dict()) for finding in earlier.findings]
    return baseline.Baseline(entries, earlier.renderings.renderable)


def _show(result: Result, fixed: list[LintFinding], format_: str) -> None:
    """Prints the result in the chosen format."""
    from pytest_k8sha.lint import output

    if format_ == "openreports":
        from pytest_k8sha.lint.results import openreports

        console.dump(openreports.of_lint(result))
    elif format_ == "sarif":
        console.dump(output.sarif(result))
    elif format_ != "text":
        console.dump(output.as_dict(result, fixed))
    elif result.is_gate:
        from pytest_k8sha.lint.results import text

        console.raw(
            "\n".join([*map(output.fixed_line, fixed), *map(output.line, text.lines(result))])
        )
    else:
        console.raw("\n".join(output.text(result, fixed)))  # each line is escaped
