"""The command group. It imports a command on use, prints an error as one message, and sets the exit code.

0 passed; 1 a check failed or was inconclusive; 2 invalid usage; 3 this machine or cluster lacks something; 5 no check
was evaluated; 130 interrupted.
"""

from __future__ import annotations

import importlib
import io
import json
import sys
from difflib import get_close_matches
from typing import Any, NoReturn

import click

from pytest_k8sha import __version__
from pytest_k8sha.core.errors import K8shaError, describe
from pytest_k8sha.core.exit_codes import INTERRUPTED
from pytest_k8sha.core.text import printable_json

COMMANDS = {
    "init": ("project.init", "Write a first test and a CI workflow for a repository."),
    "check": ("checks.check", "Check the current context read-only, and list what to fix first."),
    "run": ("checks.run", "Run the suites and write the report."),
    "whatif": ("checks.whatif", "Rehearse failures, changes and upgrades on a copy of a cluster."),
    "chart": ("charts.chart", "Install, upgrade and roll back a Helm chart on a test cluster."),
    "snapshot": ("checks.snapshot", "Save a cluster to a file, without secret values, for a copy."),
    "nightly": ("production.nightly", "Check clusters read-only, and notify about new findings."),
    "history": (
        "production.history",
        "Show problems over the stored nights, and which faults are proved.",
    ),
    "install": ("production.install", "Print the manifests of a CronJob for the nightly run."),
    "up": ("lifecycle", "Create clusters that are kept for later runs."),
    "status": ("lifecycle", "Show the kept clusters."),
    "down": ("lifecycle", "Delete kept clusters."),
    "lint": ("checks.lint", "Check manifests before they are deployed."),
    "doctor": ("doctor", "Check what can run on this machine."),
    "catalog": ("catalog", "List every check."),
    "rbac": ("production.rbac", "Print the ClusterRole that a run needs."),
    "tenants": ("production.tenants", "Find the tenants of a cluster; show their usage and cost."),
    "report": ("results.report", "Generate the report from the records of runs."),
    "findings": ("results.findings", "List and filter the problems of a run."),
    "explain": ("results.explain", "Explain a check or a problem, and how to fix it."),
    "fix": ("results.fix", "Print the patches that fix the problems of a run."),
    "accept": ("results.accept", "Accept problems or findings until a date."),
    "summary": ("results.summary", "Print the results of a JUnit file for a CI job summary."),
    "evidence": ("audits.evidence", "Create signed evidence for an auditor."),
    "verify": (
        "audits.verify",
        "Check that a record or an evidence pack is complete and unchanged.",
    ),
    "fleet": ("production.fleet", "Compare many clusters."),
    "failover": ("failover.failover", "Move a service between clusters with a failover plan."),
    "drill": ("drills.drill", "Check and run disaster drills."),
    "bcp": ("audits.bcp", "Validate business continuity files; generate the plan and runbooks."),
    "calendar": ("audits.bcp", "Show the drills of the year: due, overdue, done."),
    "notify": ("production.notify", "Send a test message to notification receivers."),
    "recover": ("recover", "Remove what killed runs left behind."),
    "chaos": ("experiments.chaos", "Lint and run chaos experiments."),
    "backup": ("manifests", "Create backups of manifests."),
    "restore": ("manifests", "Restore backups of manifests into clusters that k8sha created."),
    "schema": ("schema", "Print the JSON Schema of a file type."),
}
"""Maps each command to its module in this package and its summary. The module has a click command of that name."""

GROUPS = {
    "Run checks": {
        "check, run, lint, init": "Check clusters or manifests; write a first test",
        "up, status, down, recover": "Manage test clusters; clean up after killed runs",
        "catalog, schema, doctor": "List checks and file formats; check this machine",
    },
    "Act on the results": {
        "findings, explain, fix": "List problems, explain them, print their patches",
        "accept, report, summary": "Accept a problem; write a report or a CI summary",
    },
    "Watch production": {
        "nightly, history, notify": "Check every night; show trends; test receivers",
        "install, rbac": "Print the CronJob, and the role that a run needs",
        "tenants, fleet": "Find tenants and their usage; compare clusters",
    },
    "Rehearse failures": {
        "whatif, snapshot, chart": "Try failures on a copy; test a Helm upgrade",
        "chaos, failover, drill": "Run chaos experiments, failovers and drills",
        "backup, restore": "Back up manifests, and restore them",
    },
    "Prepare audits": {
        "bcp, calendar": "Check the continuity plan; show the drills due",
        "evidence, verify": "Create signed evidence, and verify it",
    },
}
"""The rows of ``k8sha --help``, by heading. Each command is in one row, and the help fits one screen."""

EXAMPLES = {
    "k8sha check": "Check the cluster of your current context, read-only",
    "k8sha run [SUITE]": "Run tenancy, availability, failover or restore checks",
    "k8sha lint k8s/": "Check manifests before you deploy",
}

DEBUG, JSON = "k8sha.debug", "k8sha.json"
"""Keys in ``Context.meta``: whether to print tracebacks, and whether stdout must be JSON."""


class App(click.Group):
    """Looks its commands up in `COMMANDS`, so that ``k8sha --help`` imports none of them."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 - click's signature
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:  # noqa: ARG002
        if cmd_name not in COMMANDS:
            return None
        module_name, _ = COMMANDS[cmd_name]
        module = importlib.import_module(f"pytest_k8sha.cli.{module_name}")
        command: click.Command = getattr(module, cmd_name)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Finds the command of a command line. For an unknown name, it suggests the closest one."""
        if args and args[0] not in COMMANDS and not args[0].startswith("-"):
            suggestions = get_close_matches(args[0], COMMANDS, n=1)
            hint = f"; did you mean {suggestions[0]!r}?" if suggestions else ""
            ctx.fail(f"no command {args[0]!r}{hint} Commands: {', '.join(COMMANDS)}")
        return super().resolve_command(ctx, args)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:  # noqa: ARG002
        """Writes the examples and the commands."""
        with formatter.section("Examples"):
            formatter.write_dl(list(EXAMPLES.items()), col_max=40)

        formatter.write_paragraph()
        width = max(len(names) for rows in GROUPS.values() for names in rows)
        for heading, rows in GROUPS.items():
            formatter.write_heading(heading)
            with formatter.indentation():
                formatter.write_dl([(names.ljust(width), text) for names, text in rows.items()])

        formatter.write_paragraph()
        formatter.write_text(
            "`k8sha COMMAND --help` describes a command. `--version` prints the version."
        )

    def invoke(self, ctx: click.Context) -> Any:
        """Runs the command; an error becomes one message and its exit code, a traceback only with ``--debug``."""
        try:
            return super().invoke(ctx)
        except K8shaError as error:
            _fail(ctx, error, str(error), error.exit_code)
        except (
            click.ClickException,
            click.exceptions.Exit,
            click.Abort,
            KeyboardInterrupt,
            BrokenPipeError,
        ):
            raise  # click or `run` handles these
        except Exception as error:  # noqa: BLE001 - the top-level error handler
            _fail(ctx, error, describe(error), K8shaError.exit_code)

    def run(self) -> NoReturn:
        """Runs the command line of this process and ends it."""
        if isinstance(sys.stdout, io.TextIOWrapper):
            sys.stdout.reconfigure(errors="replace")  # the locale may not support every character

        try:
            code = self.main(prog_name="k8sha", standalone_mode=False)
        except click.ClickException as error:
            error.show()
            code = error.exit_code
        except click.Abort, KeyboardInterrupt:
            click.echo("k8sha: interrupted", err=True)
            code = INTERRUPTED
        except BrokenPipeError:  # the reader, such as `head`, closed the pipe
            sys.stderr.close()
            code = 0

        sys.exit(code if isinstance(code, int) else 0)


def _fail(ctx: click.Context, error: Exception, message: str, code: int) -> NoReturn:
    """Prints an error, also as JSON after ``--json``, and exits with ``code``."""
    from pytest_k8sha.cli import console

    if ctx.meta.get(DEBUG):
        import traceback

        traceback.print_exception(error)
    else:
        console.note(f"k8sha: {message}")

    if ctx.meta.get(JSON):
        document = {"error": {"kind": type(error).__name__, "message": message, "exit_code": code}}
        console.raw(printable_json(json.dumps(document)))

    ctx.exit(code)


@click.group(
    cls=App, context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110}
)
@click.version_option(__version__, message="%(prog)s %(version)s")
def app() -> None:
    """Verify on real Kubernetes clusters that tenants are isolated, services stay up during faults, failover works and
    backups restore."""
