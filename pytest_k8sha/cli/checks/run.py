"""``k8sha run``: pytest as a child process on the suites, then a short summary."""

from __future__ import annotations

import sys
from typing import Any

import click

from pytest_k8sha.cli import options
from pytest_k8sha.cli.checks import run_output
from pytest_k8sha.runs.request import RunRequest
from pytest_k8sha.runs.selection import select

IMPACTS = ("observe", "rehearse", "exercise", "disrupt")
_PYTEST_ARGS = "k8sha.pytest"


class WithRest(options.Command):
    """A command that stores the arguments after ``--`` in the context, under `_PYTEST_ARGS`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        rest: list[str] = []
        if "--" in args:
            at = args.index("--")
            args, rest = args[:at], args[at + 1 :]

        ctx.meta[_PYTEST_ARGS] = rest
        return super().parse_args(ctx, args)


_EPILOG = """
With --fail-on new, a finding about access is new only if it reports access that no earlier finding did, even
if its id has changed.

A finding is not new if it follows from a known problem of the same object, as the loss of a node does from a
single replica. The exception for that problem covers it. It counts on its own if it is more severe, does not
always follow, is broken now or open to other tenants, or concerns a whole namespace or cluster. A status or
event that only confirms a known outage is not new.

An earlier finding whose subject has become unreadable counts for --fail-on until it can be checked again;
with `new`, it counts once. open-findings.json in --out and --compare lists such findings, whatever their
team. A missing permission that hides no finding fails `problems` only if it ends a check with an error.

On an existing cluster below the ceiling exercise, the bundled checks retry a request three times after a 429
(honouring Retry-After), a 5xx, a reset or a truncated response. The result counts them as "requests
repeated". Probes, dry runs, health endpoints and your own tests never retry. After three failed requests in a
row to an API group, or eight to the server, none is sent there for a minute.
"""


@click.command("run", epilog=_EPILOG, cls=WithRest, options_metavar="[OPTIONS]")
@click.argument("what", nargs=-1, metavar="[SUITE|CHECK|PATH]… [-- PYTEST ARGUMENTS]")
@options.clusters
@options.repeatable("--suite", metavar="NAME[,NAME]", help="A bundled suite.")
@options.repeatable("--check", metavar="ID[,ID]", help="A check, such as TEN-ACC-004.")
@options.skip()
@options.teams
@options.team_label
@click.option(
    "--impact",
    type=click.Choice(IMPACTS),
    help="The highest impact that a check may have; checks above it are not evaluated.",
)
@click.option(
    "-n",
    "workers",
    metavar="N",
    help="The number of pytest-xdist workers, or auto. By default, if xdist is installed, several clusters are"
    " checked in parallel; 0 checks them sequentially.",
)
@click.option(
    "--keep", is_flag=True, help="Keep the clusters after the run; `k8sha down NAME` deletes one."
)
@options.check_registry
@options.api_only
@options.results
def run(
    what: tuple[str, ...],
    *,
    suite: tuple[str, ...],
    check: tuple[str, ...],
    skip: tuple[str, ...],
    **values: Any,
) -> None:
    """Run the suites on a fleet and write the report.

    Without arguments: every bundled suite on two local clusters, east (configured correctly) and west (misconfigured,
    so that checks fail there). Clusters that `k8sha up` keeps are reused if name and options match.

    \b
    Exit code: 0 every evaluated check passed or its findings are accepted, 1 a check failed or was inconclusive, 2
    usage, 3 environment, 5 no check was evaluated, 130 interrupted. --fail-on narrows what causes 1.
    """
    selection = select(
        what, suites=options.split(suite), checks=options.split(check), skip=options.split(skip)
    )
    request = RunRequest(pytest_args=pytest_arguments(), **values)
    code, _ = run_output.execute(request, selection)
    sys.exit(code)


def pytest_arguments() -> list[str]:
    """Returns the arguments after ``--`` of a `WithRest` command."""
    return list(click.get_current_context().meta[_PYTEST_ARGS])
