"""``k8sha summary``: prints the failures for the summary page of a CI job."""

from __future__ import annotations

from pathlib import Path

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.runs import inputs


@click.command("summary", cls=options.Command)
@click.argument("junit", type=options.FILE, metavar="JUNIT.XML")
def summary(junit: Path) -> None:
    """Print the results of a JUnit file as Markdown, for the summary page of a CI job.

    `pytest --junitxml JUNIT.XML` writes that file. If its folder has the record of the run, the problems to fix come
    first, and the output of the tests is folded. The exit code is 0 whatever the results.
    """
    from pytest_k8sha.results.formats import junit as results

    cases = results.read(junit)
    overview = "\n".join(_overview(junit.parent))
    text = results.markdown(cases, finished=results.has_finished(junit), overview=overview)
    console.say(text.rstrip())


def _overview(folder: Path) -> list[str]:
    """Returns the result of the run in a folder as Markdown, or nothing if it has no results that can be read."""
    from pytest_k8sha.results import load
    from pytest_k8sha.results.formats.junit import code_block
    from pytest_k8sha.results.recovery import text as recovery_text
    from pytest_k8sha.results.recovery.table import recovery_table
    from pytest_k8sha.results.terminal.overview import Overview, arguments_for

    records = sorted(folder.glob("record*.jsonl"))
    if not records:
        return []

    try:
        model = load(records)
        exceptions_file = inputs.read_exceptions(None)
    except K8shaError as error:
        console.note(f"the summary has no problem list: {error}")
        return []

    accepted = recorded_run.accept(model, exceptions_file)
    overview = Overview(model, exceptions=accepted, arguments=arguments_for([folder]))
    if not (model.results or model.missing):
        return []

    result = code_block("\n".join(overview.all_lines()))
    recovery = recovery_text.markdown(recovery_table(model))
    return [result, "", *recovery] if recovery else [result]
