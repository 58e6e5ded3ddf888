"""``k8sha failover``: commands to the mechanism of a plan."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.failover import reference_mechanism
from pytest_k8sha.core.errors import ImpactRefused, UsageError
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.experiments.failover.mechanisms.base import Mechanism
    from pytest_k8sha.experiments.failover.plan import Plan

PLAN = click.argument("plan", type=options.FILE)
CLUSTER = click.option(
    "--cluster",
    default="",
    metavar="NAME=context:CONTEXT[,uid=…]",
    help="The cluster with the object that the mechanism `object` patches (default: the kept cluster of that name). "
    "Its ceiling, if given, applies.",
)


@click.group(
    "failover", cls=options.Group, commands=[reference_mechanism.gate, reference_mechanism.example]
)
def failover() -> None:
    """Move a service from one cluster to another.

    `k8sha run failover -- --k8sha-failover PLAN` measures the downtime of a failover.
    """


@failover.command("status")
@PLAN
@CLUSTER
@options.as_json
def status(plan: Path, cluster: str, *, as_json: bool) -> None:
    """Show which member is active, according to the mechanism of a PLAN."""
    with _mechanism(plan, cluster, Impact.OBSERVE) as (_, how):
        current = how.status()

    if as_json:
        console.dump(vars(current))
        return

    standby_note = ["another member is ready to take over"] if current.ready else []
    details = "; ".join([*standby_note, *filter(None, [current.said])])
    console.say(f"{current.active} is active; {details or 'no other member is ready to take over'}")


@failover.command("switch")
@PLAN
@CLUSTER
@click.argument("member")
def switch(plan: Path, member: str, cluster: str) -> None:
    """Move the service to MEMBER."""
    _send_command(
        plan, cluster, member, lambda how: how.switch(member), lambda active, _: active == member
    )


@failover.command("drain")
@PLAN
@CLUSTER
@click.argument("member")
def drain(plan: Path, member: str, cluster: str) -> None:
    """Move the service away from MEMBER."""
    _send_command(
        plan, cluster, member, lambda how: how.drain(member), lambda active, _: active != member
    )


@failover.command("failback")
@PLAN
@CLUSTER
def failback(plan: Path, cluster: str) -> None:
    """Move the service back to the member with the highest priority."""
    _send_command(
        plan, cluster, "", lambda how: how.failback(), lambda active, first: active == first
    )


@contextmanager
def _mechanism(plan: Path, cluster: str, ceiling: Impact) -> Iterator[tuple[Plan, Mechanism]]:
    """Yields a plan and its mechanism, with access to the cluster whose object the mechanism patches."""
    from pytest_k8sha.cli.existing_clusters import opened
    from pytest_k8sha.experiments.failover import plan as plans
    from pytest_k8sha.experiments.failover.mechanisms.factory import mechanism

    failover_plan = plans.load(plan)
    if cluster:
        _check_ceiling(cluster, ceiling)

    patch = failover_plan.mechanism.object
    states = _mechanism_cluster(patch.cluster, cluster) if patch else {}
    with opened(states, ceiling) as clusters:
        yield failover_plan, mechanism(failover_plan, plan.absolute().parent, clusters)


def _check_ceiling(cluster: str, impact: Impact) -> None:
    """Raises `ImpactRefused` if the user gave a ceiling below the impact of a command, before that is sent.

    Manual commands have no impact ceiling unless the user gives one.
    """
    from pytest_k8sha.clusters import spec
    from pytest_k8sha.clusters.providers.registry import Registry

    for name, order in spec.from_options([cluster], Registry()).clusters.items():
        if order.ceiling and Impact.parse(order.ceiling) < impact:
            raise ImpactRefused(
                f"a command to the mechanism has the impact {impact}, above the ceiling of {name}; it was not sent",
                value=order.ceiling,
                remedy=f"ceiling={impact}, or none",
            )


def _mechanism_cluster(name: str, cluster: str) -> dict[str, ClusterState]:
    """Returns the cluster that holds the mechanism's object, by name. Empty if the plan names no such cluster."""
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.clusters import spec
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.registry import Registry

    registry = Registry()
    if not cluster:
        kept = existing_clusters.provisioner().kept()
        return {name: kept[name]} if name in kept else {}

    order = spec.from_options([cluster], registry).clusters.get(name)
    if order is None or order.provider != "context":
        problem = f"cluster {name} must be a kubeconfig context"
        raise UsageError(problem, value=cluster, remedy=f"--cluster {name}=context:…")

    provider_options = order.provider_options(registry).model_dump()
    kubeconfig = provider_options["kubeconfig"] or ""
    context = order.argument or ""
    return {name: ClusterState(name, "context", "", kubeconfig, context, options=provider_options)}


def _send_command(
    plan: Path,
    cluster: str,
    member: str,
    give: Callable[[Mechanism], None],
    done: Callable[[str, str], bool],
) -> None:
    """Sends a command and waits for its effect, because a mechanism may accept a command and do nothing.

    ``done`` decides from the active member and the first member whether the command took effect. Raises `WaitTimeout`
    if it has not after the plan's ``pause``.
    """
    from pytest_k8sha.core.wait import eventually

    with _mechanism(plan, cluster, Impact.DISRUPT) as (failover_plan, how):
        if member and member not in failover_plan.members:
            raise UsageError(
                "the plan has no such member", value=member, allowed=failover_plan.names
            )

        give(how)
        active = eventually(
            lambda: how.status().active,
            what="the accepted command has taken effect",
            timeout=failover_plan.objectives.pause,
            accept=lambda active: done(active, failover_plan.names[0]),
            describe=lambda active: f"{active} is active",
        )
        console.say(f"{active} is active")
