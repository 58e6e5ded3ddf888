"""``k8sha failover gate`` and ``k8sha failover example``: the reference mechanism, and a service behind it."""

from __future__ import annotations

import threading
from pathlib import Path

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.runtime.signals import Interruption


@click.command("gate", cls=options.Command)
@click.argument("plan", type=options.FILE)
@click.option(
    "--config", is_flag=True, help="Only print the HAProxy configuration, for your own instance."
)
@click.option(
    "--state",
    type=options.FOLDER,
    help="The folder for state that outlives this process (default: PLAN.state).",
)
def gate(plan: Path, *, config: bool, state: Path | None) -> None:
    """Run the reference mechanism of a PLAN until interrupted: health checks, failover and fencing with HAProxy."""
    from pytest_k8sha.experiments.failover import plan as plans
    from pytest_k8sha.systems.haproxy import proxy as haproxy
    from pytest_k8sha.systems.haproxy.controller import Gatekeeper

    failover_plan = plans.load(plan)
    folder = state or plan.with_name(f"{plan.name}.state")
    with console.working("checking the members") as progress:
        gatekeeper = Gatekeeper(failover_plan, plan.absolute().parent, folder.absolute(), progress)
        if config:
            addresses = {
                name: str(failover_plan.members[name].address) for name in failover_plan.names
            }
            path = str(gatekeeper.rules.socket or "/run/haproxy/admin.sock")
            console.say(
                haproxy.configuration(
                    gatekeeper.rules.listen, path, addresses, gatekeeper.rules.timeout
                )
            )
            return

        try:
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            problem = f"the folder {folder} cannot be created ({error.strerror})"
            raise EnvironmentFailure(problem, remedy="choose another one with --state") from error

        stopped = threading.Event()
        with Interruption(stopped=stopped):
            gatekeeper.run(stopped)


@click.command("example", cls=options.Command)
@click.option(
    "--out",
    type=options.FOLDER,
    default=Path("k8sha-example"),
    show_default=True,
    help="The folder of the plan and of the logs.",
)
def example(*, out: Path) -> None:
    """Run an example service in the two clusters that `k8sha up` keeps, behind the reference mechanism, until
    interrupted. Writes its failover plan."""
    from contextlib import ExitStack

    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.clusters.run import RunFolder
    from pytest_k8sha.extension import Cluster
    from pytest_k8sha.systems.haproxy.example.environment import ExampleEnvironment

    provisioner = existing_clusters.provisioner()
    kept = provisioner.kept()
    if len(kept) != 2:
        remedy = "k8sha up --cluster east=local --cluster west=local"
        raise UsageError(
            "the example needs exactly two kept clusters",
            value=", ".join(kept) or "none",
            remedy=remedy,
        )

    stopped = threading.Event()
    folder = RunFolder.create(provisioner.settings)
    try:
        clusters = {
            name: Cluster(
                state,
                provisioner.registry.get(state.provider),
                run=folder.run,
                private=folder.private,
                journal=folder.journal,
            )
            for name, state in kept.items()
        }
        with (
            Interruption(stopped=stopped),
            ExitStack() as stack,
            console.working("starting the example") as progress,
        ):
            environment = stack.enter_context(ExampleEnvironment(clusters, out.absolute()))
            progress("running; press Ctrl-C to stop")
            cluster_options = commands.options(
                cluster=[f"{name}={state.provider}" for name, state in kept.items()]
            )
            console.say(
                commands.command(
                    "k8sha run failover {} -- --k8sha-failover {}",
                    cluster_options,
                    environment.plan,
                )
            )
            stopped.wait()
    finally:
        folder.close(clean=True)
