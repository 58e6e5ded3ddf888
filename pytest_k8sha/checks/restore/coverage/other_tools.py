"""Finds signs of backups whose configuration k8sha cannot read. A claim with such a sign is neither covered nor
uncovered."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.cronjobs import is_backup_container
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import group_of, name_of
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.backups.claims import Content
from pytest_k8sha.models.backups.tools import BACKUP_TOOLS, BackupTool, Coverage, State

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.models.workloads.model import Workload

_BACKUP_VARIABLE = re.compile(r"BACKUP|BACKREST|BARMAN|^WAL[EG]_|^WAL_\w+_BUCKET$")


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    installed = _installed(objects)
    if installed:
        reason = f"it may be backed up by {listed(installed)}, whose schedules k8sha does not read"
        for claim in claims:
            yield Coverage(claim, State.UNKNOWN, reason)
        return

    known_operators = {tool.operator_group for tool in BACKUP_TOOLS} - {""}
    by_workload = grouped((id(claim.workload), claim) for claim in claims)
    for own_claims in by_workload.values():
        workload = own_claims[0].workload
        if workload is None or group_of(workload.operator) in known_operators:
            continue

        sign = _sign_in_pods(workload)
        if not sign and any(claim.content is Content.DATABASE for claim in own_claims):
            sign = _sign_in_operator(objects, workload)
        if sign:
            for claim in own_claims:
                yield Coverage(claim, State.UNKNOWN, f"it may make its own backups: {sign}")


def _installed(objects: ClusterObjects) -> list[str]:
    """Returns the names of the installed tools that can back up any claim."""
    tools = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    names = set()
    for group in {group for group, _ in objects.kinds}:
        matching = [name for end, name in tools.items() if f".{group}".endswith(f".{end}")]
        if matching:
            names.update(matching)
        elif "backup" in group:
            names.add(group)
    return sorted(names)


def _sign_in_pods(workload: Workload) -> str:
    """Describes a backup sidecar, or a variable that configures backups. Empty if there is neither."""
    for container in long_running(workload.pod):
        if is_backup_container(container):
            return f"it has the container {container['name']}"

        for variable in container.get("env") or []:
            if _BACKUP_VARIABLE.search(variable["name"]):
                return f"it has the variable {variable['name']}"
    return ""


def _sign_in_operator(objects: ClusterObjects, workload: Workload) -> str:
    """Says why the operator of a database may back it up. Empty if it has no operator, or that shows no sign of it."""
    owner = workload.operator
    if not owner:
        return ""

    group = group_of(owner)
    for served_group, kind in objects.kinds:
        if served_group == group and "backup" in kind.lower():
            return f"its operator has the kind {kind}, which k8sha does not read"

    name = f"{owner['kind']} {owner['name']}"
    try:
        resources = objects.list(group, owner["kind"])
    except K8shaError:
        return f"its {name} cannot be read"

    for resource in resources:
        if (resource["metadata"].get("namespace"), name_of(resource)) == (
            workload.namespace,
            owner["name"],
        ):
            fields = [key for key in resource.get("spec") or {} if "backup" in key.lower()]
            return f"its {name} has spec.{fields[0]}" if fields else ""
    return f"its {name} was not found"


OTHER_TOOLS = BackupTool("other tools", _coverage)
