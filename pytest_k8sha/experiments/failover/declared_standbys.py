"""Reads which clusters are declared as the standbys of which others."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import FleetSpec


def read(fleet: FleetSpec, options: Iterable[str], failover_plan: Path | None) -> dict[str, str]:
    """Returns the primary of each standby. Raises `UsageError` or `FileProblems`.

    The values of ``--standby`` override the key ``standby_for``, which overrides the priorities of a failover plan.
    """
    names = list(fleet.clusters)
    primaries = {}
    if failover_plan and len(names) > 1:
        from pytest_k8sha.experiments.failover.plan import load

        first, *others = load(failover_plan, names).names
        primaries = dict.fromkeys(others, first)

    for name, cluster in fleet.clusters.items():
        if cluster.standby_for:
            primaries[name] = cluster.standby_for
    primaries.update(_parse(option, names) for option in options)

    for standby, primary in primaries.items():
        others = [name for name in names if name != standby]
        if primary not in others:
            problem = f"the primary of {standby} must be another cluster of the run"
            raise UsageError(problem, value=primary, allowed=others)
    return primaries


def _parse(option: str, names: Collection[str]) -> tuple[str, str]:
    """Parses ``STANDBY[=PRIMARY]``."""
    standby, has_primary, primary = option.partition("=")
    if standby not in names:
        raise UsageError(
            "the standby must be a cluster of the run", value=standby, allowed=list(names)
        )
    if has_primary:
        return standby, primary

    others = [name for name in names if name != standby]
    if len(others) != 1:
        remedy = "write STANDBY=PRIMARY" if others else "add the primary to the clusters of the run"
        raise UsageError("the primary of the standby is not known", value=option, remedy=remedy)
    return standby, others[0]
