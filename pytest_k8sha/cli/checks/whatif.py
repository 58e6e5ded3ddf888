"""``k8sha whatif``: the checks of ``k8sha run`` that rehearse failures and changes on a copy."""

from __future__ import annotations

import re
import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.checks import run_output
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import UsageError, write_errors
from pytest_k8sha.runs.request import RunRequest
from pytest_k8sha.runs.selection import select
from pytest_k8sha.whatif.selection import (
    WHOLE_CLUSTER,
    WhatIf,
)

if TYPE_CHECKING:
    from pytest_k8sha.runs.outcome import RunOutcome

MARKDOWN = "whatif.md"
_MARKDOWN_ROWS = 400
"""With 100 columns, this fits a comment on GitHub, which can have 65,536 characters."""
_GROUP = re.compile(r"[a-z0-9.-]+")


_EPILOG = """
--change removes a field if --base has it, or else kubectl's last-applied-configuration. Without both, the
manifest replaces the spec. A manifest that equals its base, or that its tool skips, changes nothing. A
workload with an autoscaler keeps its replicas, unless the manifest sets 0. Manifests without a namespace go
to the namespace that has most of their objects. With --base, one of the two may be empty.

Without --base, the answer lists no fields of a rejected or recreated object, and misses a new value in a
Secret. If the cluster is itself a copy, it also misses a changed environment value or argument.

A change is rehearsed without hook Jobs and injected sidecars. A new claim gets a volume if its class has a
provisioner, and a budget that the change does not affect is counted from its status. Force options of a
command line or a manual sync are unknown, so a changed immutable field is reported as rejected. Safeguards
such as Argo CD's Prune=confirm, and the connections of Jobs and of pods on the host network, are not
evaluated.

--upgrade knows removals up to 1.37. For a later target, the checks of APIs, volumes and labels can fail but
never pass. A downgrade is inconclusive. A copy is judged by the version of its source. It does not check
selectors in ConfigMaps, command lines or outside datastores; alpha APIs removed before 1.35, unless the API
server's metrics report them; or labels that were set by hand outside a known node pool, or without kubectl.
"""


@click.command("whatif", cls=options.Command, epilog=_EPILOG)
@options.clusters
@options.standby
@click.option(
    "--snapshot",
    type=options.EXISTING_FILE,
    help="A file that `k8sha snapshot` wrote, instead of a cluster.",
)
@options.repeatable(
    "--lose",
    metavar="SELECTOR",
    help="Lose these nodes, such as zone=eu-1a, or with `cluster` the whole cluster.",
)
@options.repeatable("--drain", metavar="SELECTOR", help="Drain these nodes, such as pool=blue.")
@click.option(
    "--change",
    type=options.EXISTING_PATH,
    metavar="DIR",
    help="Apply these rendered manifests, with pruning.",
)
@click.option(
    "--base",
    type=options.EXISTING_PATH,
    metavar="DIR",
    help="The rendered manifests before --change.",
)
@click.option(
    "--upgrade", metavar="VERSION", help="Check an upgrade to this minor version, such as 1.36."
)
@options.repeatable(
    "--dependencies",
    type=options.EXISTING_PATH,
    metavar="RUN",
    help="The record of a fault search, or its folder, which says which calls are optional.",
)
@options.skip()
@options.teams
@options.team_label
@options.check_registry
@options.api_only
@options.results
def whatif(
    *,
    snapshot: Path | None,
    lose: tuple[str, ...],
    drain: tuple[str, ...],
    change: Path | None,
    base: Path | None,
    upgrade: str | None,
    skip: tuple[str, ...],
    dependencies: tuple[Path, ...] = (),
    **values: Any,
) -> None:
    """Rehearse failures, changes and upgrades on a copy of a cluster. The cluster itself is only read.

    By default: check that each workload would start again, lose every zone and every node in turn, drain all nodes as
    an upgrade does, start the next pods of CronJobs and autoscalers, and say what recovery needs.
    --lose, --drain, --change and --upgrade replace the default; each is rehearsed separately.

    --lose cluster scales up the standby on its copy, and lists the data and objects that could not be recovered.

    The file whatif.md in the --out folder has the answer for a pull request. The exit codes are those of `k8sha run`.
    """
    from pytest_k8sha.core.catalogue.check_index import check_with  # `--help` does not need it

    question = WhatIf(lose, drain, change, base, upgrade or "", dependencies)
    request = RunRequest(
        impact="observe", whatif=True, plugin_options=question.pytest_options, **values
    )

    if snapshot and (request.cluster or request.fleet):
        raise UsageError(
            "--snapshot excludes --cluster and --fleet",
            remedy="use --cluster NAME=twin,snapshot=FILE",
        )

    if not (snapshot or request.cluster or request.fleet):
        remedy = "--cluster prod=context:NAME, --fleet FILE or --snapshot FILE"
        raise UsageError("no cluster is specified", remedy=remedy)
    if upgrade == "":
        raise UsageError("--upgrade is empty", remedy="give a minor version, such as 1.36")

    question.validate()
    if dependencies:
        _validate_searches(dependencies, request.out)
    if snapshot:
        request = replace(request, cluster=(_cluster_option(snapshot, question),))

    with suppress(OSError):  # the run reports a folder that cannot be written
        (request.out / MARKDOWN).unlink()

    checks = question.checks
    has_several_clusters = request.fleet is not None or len(request.cluster) > 1
    if request.standby or (has_several_clusters and checks == WhatIf().checks):
        checks.append(check_with(Tag.STANDBY_REHEARSAL))
    if has_several_clusters and WHOLE_CLUSTER in lose:
        checks.append(check_with(Tag.STANDBY_CREDENTIALS))

    selection = select([], checks=checks, skip=options.split(skip))
    code, outcome = run_output.execute(request, selection)
    if outcome:
        _write_markdown(outcome, request.out / MARKDOWN)
        if change and not request.as_json:
            console.say(f"for a pull request: {request.out / MARKDOWN}")

    sys.exit(code)


def _validate_searches(paths: tuple[Path, ...], out: Path) -> None:
    """Raises `UsageError` for a record without a search, and for one that this run would replace."""
    from pytest_k8sha.results.dependencies import searched

    for path in paths:
        folder = path if path.is_dir() else path.parent
        if folder.resolve() == out.resolve():
            raise UsageError(
                "this run would replace the record that --dependencies names",
                value=str(path),
                remedy="name another folder with --out",
            )

    searched.read(paths)


def _cluster_option(path: Path, question: WhatIf) -> str:
    """Returns the value of ``--cluster`` for a copy of the cluster in a snapshot."""
    from pytest_k8sha.clusters.providers.twin import snapshot_file
    from pytest_k8sha.clusters.spec import NAME
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.whatif.change import manifests

    if "," in str(path):
        raise UsageError(
            "the path of a snapshot cannot contain a comma", value=str(path), remedy="rename it"
        )

    # The copy has the name of its source, to which exceptions refer.
    source = snapshot_file.check_header(path)
    name = source if NAME.fullmatch(source) else "snapshot"

    objects = [*question.manifests, *question.base_manifests]
    groups = manifests.schema_groups(Key.of(obj) for obj in objects)
    schemas = "+".join(sorted(group for group in groups if _GROUP.fullmatch(group)))
    option = f"{name}=twin,snapshot={path},schemas={schemas or 'none'}"

    # If no other check needs the unchanged copy, one control plane is enough.
    if question.checks == ["AVL-CHG"]:
        return f"{option},rehearsal=true"

    # Rehearsals and the checks of restarts and usage only read the copy. Any other check needs its controllers.
    only_reading = ("AVL-RUN", "AVL-STA", "AVL-USE", "AVL-WIF", "AVL-CHG", "RST-")
    controllers = not all(check.startswith(only_reading) for check in question.checks)
    return f"{option},controllers={controllers}"


def _write_markdown(outcome: RunOutcome, path: Path) -> None:
    from pytest_k8sha.core import files
    from pytest_k8sha.results.formats.junit import code_block
    from pytest_k8sha.results.terminal.overview import Overview, arguments_for

    overview = Overview(
        outcome.model, outcome.before, outcome.exceptions, arguments_for([outcome.record])
    )
    block = code_block("\n".join(overview.lines(_MARKDOWN_ROWS)))
    with write_errors(path):
        files.write(path, f"### k8sha whatif\n\n{block}\n", mode=0o644)
