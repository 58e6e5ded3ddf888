"""Finds the databases that have no primary during a drill's outage."""

from __future__ import annotations

import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.drills.continuity.drill_record import Cause
from pytest_k8sha.experiments.databases.engine import Status
from pytest_k8sha.experiments.databases.pod_database import PodDatabase

if TYPE_CHECKING:
    from pytest_k8sha.drills.environment import Environment
    from pytest_k8sha.experiments.databases.operators import Database

MAX_AGE = 15.0
"""Seconds for which a result describes the present. A diagnosis is repeated at least every 10 seconds."""


def no_primary(database: Database, members: Mapping[str, Status | str]) -> Cause | None:
    """Returns the cause if no member is a primary. ``members`` has the status of each, or why it is not known."""
    parts = ["no member reports that it is the primary"]
    for member, status in sorted(members.items()):
        if not isinstance(status, Status):
            parts.append(f"{member} could not be asked ({status[:150]})")
        elif status.primary:
            return None
        else:
            parts.append(f"{member} is a replica")

    message = "; ".join(parts)
    remedy = "check that a replica may be promoted, and that the failover mechanism is running and has its quorum"
    return Cause(reason="NoPrimary", subject=str(database), message=message, remedy=remedy)


@dataclass
class Result:
    """The result of one search, in the terms of `pytest_k8sha.drills.continuity.drill_record.Diagnosis`."""

    causes: list[Cause] = field(default_factory=list)
    searched: list[str] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)
    done: threading.Event = field(default_factory=threading.Event)
    ended: float = 0.0


class DatabaseSearch:
    """Asks the members of databases for their roles. That can take longer than a diagnosis may, so it continues in the
    background, and the next diagnosis gets the result."""

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._results: dict[str, Result] = {}

    def poll(self, cluster: str, namespaces: Sequence[str], deadline: clock.Deadline) -> Result:
        """Returns the result of the cluster's search, and starts one unless it is running."""
        result = self._results.get(cluster)
        if result is None or (result.done.is_set() and clock.now() - result.ended > MAX_AGE):
            result = self._results[cluster] = Result()
            arguments = (cluster, namespaces, result)
            threading.Thread(
                target=self._search, args=arguments, name="k8sha-databases", daemon=True
            ).start()
        if not result.done.wait(deadline.left):
            return Result(unread=["databases: their members have not responded yet"])
        return self._results.pop(cluster)

    def _search(self, cluster: str, namespaces: Sequence[str], result: Result) -> None:
        try:
            for database in (
                d for name in namespaces for d in self._environment.databases(cluster, name)
            ):
                if isinstance(database, PodDatabase):
                    statuses, errors = database.statuses()
                    cause = no_primary(database, {**statuses, **errors})
                else:
                    cause = None if database.primaries() else no_primary(database, {})
                if cause:
                    result.causes.append(cause)
                result.searched.append(str(database))
        except K8shaError as error:
            result.unread.append(f"databases: {error.problem}")
        finally:
            result.ended = clock.now()
            result.done.set()
