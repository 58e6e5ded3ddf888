"""Finds the databases of a cluster, with the registered operators and by discovery."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.experiments.databases import discovery
from pytest_k8sha.experiments.databases.database import Database as Database  # noqa: TC001 - a public name of this module
from pytest_k8sha.experiments.databases.database import SplitBrain as SplitBrain
from pytest_k8sha.experiments.databases.database import await_primary as await_primary
from pytest_k8sha.experiments.databases.database import primary_of as primary_of
from pytest_k8sha.experiments.databases.engine import DATABASE_ENGINES

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.databases.named import NamedDatabase


class DatabaseOperator(Protocol):
    """Finds the databases that one operator manages.

    For example::

        class ExampleOperator:
            engine = "ExampleDB"
            selector = "app.kubernetes.io/managed-by=exampledb-operator"

            def discover(self, cluster, namespaces):
                objects = list_exampledbs(cluster, namespaces)
                return [ExampleDatabase(cluster, obj) for obj in objects]  # each is a Database

        DatabaseSystem(operators=[ExampleOperator()])
    """

    @property
    def engine(self) -> str:
        """The name of the database product in reports, such as ``MySQL``."""

    @property
    def selector(self) -> str:
        """The label selector of its pods. It is shown when no database is found."""

    def discover(
        self, cluster: ConnectedCluster, namespaces: Collection[str]
    ) -> Sequence[Database]:
        """Returns the databases in the namespaces, or in all but the system namespaces if none is given."""


DATABASE_OPERATORS: ExtensionPoint[DatabaseOperator] = ExtensionPoint(
    "DatabaseSystem.operators", DatabaseOperator
)


def registered(extra: Iterable[DatabaseOperator] = ()) -> list[DatabaseOperator]:
    """Returns the registered operators followed by ``extra``."""
    return [*DATABASE_OPERATORS, *extra]


def discover(
    cluster: ConnectedCluster,
    namespaces: Collection[str],
    entries: Iterable[NamedDatabase] = (),
    extra: Iterable[DatabaseOperator] = (),
) -> list[Database]:
    """Returns the databases in the namespaces: those that the plan names, those that the registered operators and
    ``extra`` find, and those in the remaining pods. A pod belongs to only one."""
    managed: list[Database] = []
    for operator in registered(extra):
        managed += operator.discover(cluster, namespaces)

    members = [_member_pods(database) for database in managed]
    discovered = discovery.discover(cluster, namespaces, entries, set().union(*members))

    # An entry of the plan may select the pods of an operator's database, and then replaces it.
    assigned: set[tuple[str, str]] = set()
    for database in discovered:
        assigned.update((database.namespace, member) for member in database.members())
    kept = [db for db, pods in zip(managed, members, strict=True) if not pods & assigned]

    return [*kept, *discovered]


def _member_pods(database: Database) -> set[tuple[str, str]]:
    """Returns the namespace and name of each member; none if they cannot be listed.

    A plugin's database that cannot list its members is still returned, so that the checks report it.
    """
    try:
        return {(database.namespace, member) for member in database.members()}
    except K8shaError, AttributeError:
        return set()


def engines() -> str:
    """Returns the names of the registered database products for a message, joined by "or"."""
    return " or ".join(
        sorted(
            {*(operator.engine for operator in registered()), *(e.name for e in DATABASE_ENGINES)}
        )
    )
