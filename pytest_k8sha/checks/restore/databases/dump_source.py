"""Finds the database that a backup job dumps."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_restore import DumpRestore
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.pod_database import PodDatabase

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan
    from pytest_k8sha.experiments.databases.named import NamedDatabase


def candidates(
    cluster: Cluster, plan: ApplicationPlan, declared: Sequence[NamedDatabase]
) -> list[DumpRestore]:
    """Returns the databases of the plan's namespace that the dump may come from, and that support a trial restore."""
    databases = operators.discover(cluster, [plan.namespace], declared)
    restorable = (database for database in databases if isinstance(database, DumpRestore))
    return [
        each
        for each in restorable
        if plan.system in {"", each.name, _full_name(each)} and each.is_dump_source()
    ]


def choose(databases: Sequence[DumpRestore], plan: ApplicationPlan, cronjob: Object) -> DumpRestore:
    """Returns the only database, or the only one of the product that the job's containers mention. Raises
    `Inconclusive` if that does not decide."""
    spec = pod_spec_of(cronjob)
    containers = all_containers(spec)
    text = json.dumps(
        [[container.get(key) for key in ("image", "command", "args")] for container in containers]
    )
    mentioned = [
        database for database in databases if re.search(_keywords(database), text, re.IGNORECASE)
    ]
    for choice in (databases, mentioned):
        if len(choice) == 1:
            return choice[0]

    names = ", ".join(map(_full_name, databases)) or "none"
    problem = f"one {operators.engines()} is expected in {plan.namespace}; found: {names}"
    raise Inconclusive(problem, remedy="name it as `system` of the application in the restore plan")


def _full_name(database: DumpRestore) -> str:
    shard = database.shard if isinstance(database, PodDatabase) else ""
    return f"{database.name}/{shard}" if shard else database.name


def _keywords(database: DumpRestore) -> str:
    """Returns a regular expression for the words by which a job's command shows the database product."""
    if isinstance(database, PodDatabase):
        return database.engine.keywords
    return re.escape(str(database).split()[0])
