"""Asks the databases that k8sha knows which of some pods is the leader."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, UsageError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.databases.database import await_primary

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.database import Database

ELECTION_TIMEOUT = 60.0
"""Seconds to wait for a leader. The previous fault may have started an election."""


def with_role(role: str, pods: Sequence[Object], databases: Sequence[Database]) -> list[Object]:
    """Returns the pods that are the ``leader`` of their database or shard, or its ``followers``.

    Raises `UsageError` if no pod is a member of a database, and `Inconclusive` if one has no single leader.
    """
    selected = []
    has_members = False
    for database in databases:
        names = database.members()
        members = [
            pod
            for pod in pods
            if pod["metadata"]["namespace"] == database.namespace and name_of(pod) in names
        ]
        if not members:
            continue

        has_members = True
        try:
            leader = await_primary(database, ELECTION_TIMEOUT)
        except WaitTimeout as error:
            raise Inconclusive(f"the {role} cannot be selected: {error}") from None
        selected += [pod for pod in members if (name_of(pod) == leader) == (role == "leader")]

    if pods and not has_members:
        raise UsageError(
            f"the {role} cannot be selected, because these pods run no database that k8sha knows",
            value=listed([name_of(pod) for pod in pods]),
            remedy="select it by a label; in a test, members= can also be a function that returns its pod's name",
        )
    return selected
