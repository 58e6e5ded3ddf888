"""``k8sha chart``: plans the upgrades of charts, and runs the checks of releases on them."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import click

from pytest_k8sha.charts import case, chart_selection, planning
from pytest_k8sha.charts.input_errors import InputErrors
from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.checks import run_output
from pytest_k8sha.core import commands, temporary
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime.pytest_command import k8sha_options
from pytest_k8sha.runs import inputs
from pytest_k8sha.runs.request import RunRequest
from pytest_k8sha.runs.selection import select
from pytest_k8sha.systems.helm.releases import downloads, folders

DEFAULT_CLUSTER = "charts=local,nodes=5,cpu=32,memory=128Gi,audit=none"


@click.command("chart", cls=options.Command)
@click.argument("charts", nargs=-1, metavar="[CHART]...")
@click.option(
    "--from",
    "previous",
    metavar="PREVIOUS",
    help="Upgrade from this Git revision, folder, package, version or REFERENCE@VERSION"
    " (default: the main branch, or else the last tag in which the chart differs).",
)
@click.option(
    "--version",
    default="",
    metavar="VERSION",
    help="The version of a published chart (default: the latest).",
)
@click.option(
    "--repo",
    default="",
    metavar="URL",
    help="The repository of the chart; for a folder, that of its previous version.",
)
@click.option(
    "-f",
    "--values",
    multiple=True,
    metavar="FILE",
    help="Test with this values file (default: each `ci/*values.yaml`). Repeatable; each file is tested separately.",
)
@options.repeatable(
    "--from-values",
    metavar="FILE",
    help="A values file for the previous version, instead of --values.",
)
@options.repeatable(
    "--set", "set_values", metavar="KEY=VALUE", help="Set a value for both versions."
)
@options.repeatable(
    "--set-string", metavar="KEY=VALUE", help="Like --set, but the value is always a string."
)
@options.repeatable(
    "--from-set",
    metavar="KEY=VALUE",
    help="Set a value for the previous version, instead of all --set and --set-string.",
)
@click.option(
    "--release",
    default="",
    metavar="NAME",
    help="The name of the release (default: that of the chart).",
)
@options.repeatable(
    "--apply",
    "manifests",
    metavar="FILE",
    help="Manifests that the release needs or manages, such as a Secret.",
)
@click.option(
    "--timeout",
    type=options.Seconds(),
    default=case.TIMEOUT,
    show_default=True,
    metavar="SECONDS",
    help="How long each step waits for hooks, and again for pods.",
)
@click.option(
    "--changed",
    is_flag=True,
    help="Test only the charts that differ from the main branch, or from the revision of --from.",
)
@options.skip()
@options.clusters
@options.results
def chart(
    *,
    charts: tuple[str, ...],
    previous: str | None,
    version: str,
    repo: str,
    values: tuple[str, ...],
    from_values: tuple[str, ...],
    set_values: tuple[str, ...],
    set_string: tuple[str, ...],
    from_set: tuple[str, ...],
    release: str,
    manifests: tuple[str, ...],
    timeout: float,
    changed: bool,
    skip: tuple[str, ...],
    **run_options: Any,
) -> None:
    """Test that Helm charts install, upgrade and roll back safely.

    CHART is a folder, a package, a URL, oci://HOST/NAME or REPO/NAME. A folder that is not a chart is searched for
    charts; the default is the working directory. For each values file, the command installs the previous version,
    upgrades, repeats the upgrade, rolls back and uninstalls.

    By default it uses a local cluster, on which no container runs. With `--cluster dev=kind` the pods really run.
    The exit codes are those of `k8sha run`.
    """
    errors = InputErrors()
    request = _request(run_options, errors)
    with errors.collect():
        downloads.require_helm()
    with errors.collect():
        selection = select(["availability"], checks=["AVL-REL"], skip=options.split(skip))

    _check_assignments(
        {"--set": set_values, "--set-string": set_string, "--from-set": from_set}, errors
    )
    if previous == "":  # an unset variable must not select the default
        errors.add(
            UsageError("--from is empty", remedy="name the previous version, or omit the option")
        )

    references = _find(charts or (".",), repo, errors)
    if changed:
        files = [Path(name) for name in (*values, *manifests)]
        references = _only_changed(references, previous or "", files, errors)

    with temporary.folder() as folder:
        plan = partial(
            planning.cases,
            folder=folder,
            version=version,
            repo=repo,
            previous=previous or "",
            values=values,
            previous_values=from_values,
            options=commands.options(set=set_values, set_string=set_string),
            previous_options=commands.options(set=from_set) or None,
            release=release,
            manifests=manifests,
            timeout=timeout,
        )
        cases = _plan_all(references, plan, errors)
        errors.raise_any()

        if not cases:
            _report_nothing(request, changed=changed, previous=previous)
            return

        # Values can be secret, and the record has the arguments of pytest.
        file = folder / "cases.json"
        case.save([_without_output(item, request.out, folder) for item in cases], file)
        request = replace(request, plugin_options=k8sha_options(chart_cases=file))
        code, _ = run_output.execute(request, selection)

    sys.exit(code)


def _request(run_options: dict[str, Any], errors: InputErrors) -> RunRequest:
    """Returns the run, and adds the errors that it would report only after those of the charts are corrected."""
    request = RunRequest(**run_options)
    if not request.cluster and not request.fleet:
        request = replace(request, cluster=(DEFAULT_CLUSTER,))

    with errors.collect():
        inputs.read_fleet(request.cluster, request.fleet)
    with errors.collect():
        inputs.read_exceptions(request.exceptions)
    return request


def _check_assignments(given: dict[str, tuple[str, ...]], errors: InputErrors) -> None:
    for option, assignments in given.items():
        for number, assignment in enumerate(assignments, start=1):
            key, equals, _ = assignment.partition("=")
            if not key or not equals:
                # The text can be a password, so the error gives only its position.
                problem = f"{option} number {number} is not of the form KEY=VALUE"
                errors.add(UsageError(problem, remedy="write it as in image.tag=1.2.3"))


def _find(arguments: Sequence[str], repo: str, errors: InputErrors) -> list[str | Path]:
    """Returns each chart of the arguments once."""
    references = []
    for argument in arguments:
        with errors.collect():
            references += chart_selection.expand(argument, repo)
    return list(dict.fromkeys(references))


def _only_changed(
    references: list[str | Path], revision: str, files: list[Path], errors: InputErrors
) -> list[str | Path]:
    changes = chart_selection.Changes(revision, files)
    changed = []
    for reference in references:
        with errors.collect():
            if changes.affect(reference):
                changed.append(reference)
    return changed


def _plan_all(
    references: list[str | Path],
    plan: Callable[[str | Path], list[case.UpgradeCase]],
    errors: InputErrors,
) -> list[case.UpgradeCase]:
    cases = []
    for reference in references:
        with errors.collect():
            planned = plan(reference)
            if not planned:
                console.note(f"{_shown(reference)} is skipped: a library chart cannot be installed")
            cases += planned
    return cases


def _shown(reference: str | Path) -> str:
    if isinstance(reference, Path):
        return folders.shown(reference)
    return downloads.public(reference)


def _without_output(planned: case.UpgradeCase, out: Path, folder: Path) -> case.UpgradeCase:
    """Uses a copy of a chart that contains the output folder. Helm would store the reports in the release, whose size
    is limited."""
    original = planned.new.chart
    if original.path not in out.resolve().parents:
        return planned

    copy = replace(original, path=folders.copy(original.path, folder, without=[out]))
    return replace(planned, new=replace(planned.new, chart=copy))


def _report_nothing(request: RunRequest, *, changed: bool, previous: str | None) -> None:
    message = "nothing to test: there are only library charts"
    if changed:
        message = (
            f"nothing to test: no installable chart differs from {previous or 'the main branch'}"
        )

    if request.as_json:
        console.note(message)
        console.dump({"exit_code": 0, "record": None, "page": None})
    else:
        console.say(message)
