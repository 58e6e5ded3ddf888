"""Finds databases by the processes in their containers, and groups the servers by what they report.

Labels differ between StatefulSets, Helm charts and operators, so none is required.

Discovery has three steps: `_candidates` picks containers by their spec, `_examine` lists their processes and asks each
server for its status, and `_groups` joins the servers that belong to one database.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.errors import K8shaError, RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import controller, without_template_hash
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.ports import declared_numbers
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.databases.engine import (
    DATABASE_ENGINES,
    Engine,
    Login,
    Server,
    Status,
)
from pytest_k8sha.experiments.databases.pod_database import PodDatabase, group_of
from pytest_k8sha.models.workloads.inventory import is_judged

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.named import NamedDatabase

MAX_PARALLEL = 8
TIMEOUT = 30.0

_PROCESSES = 'for file in /proc/[0-9]*/comm; do read -r name < "$file" && echo "$name"; done 2> /dev/null; true'
"""Prints only the names, because a command line may contain a password."""

_Listings = dict[tuple[str, str, str], frozenset[str]]
"""The process names by namespace, pod and container. Several engines may examine one container."""


@dataclass(frozen=True)
class _ServerPod:
    """A pod that runs a server. ``status`` is None if the server could not be asked."""

    pod: Object
    container: str
    processes: frozenset[str]
    status: Status | None

    @property
    def name(self) -> str:
        return name_of(self.pod)

    @property
    def namespace(self) -> str:
        namespace, _ = _key(self.pod)
        return namespace

    @property
    def controller(self) -> str:
        return group_of(self.pod)

    @property
    def is_voter(self) -> bool:
        """Whether the server takes part in elections without holding data, such as an arbiter."""
        return self.status is not None and not self.status.holds_data

    @property
    def is_delayed(self) -> bool:
        return bool(self.status and self.status.delayed)

    @property
    def shard(self) -> str:
        return self.status.shard if self.status else ""

    @property
    def identifiers(self) -> set[str]:
        return set(self.status.identifiers) if self.status else set()


def describe() -> list[str]:
    """Returns what is searched for, for the message about a cluster without databases."""
    return [
        f"{engine.name}: pods that run {' or '.join(sorted(engine.programs))}"
        for engine in DATABASE_ENGINES
    ]


def discover(
    cluster: ConnectedCluster,
    namespaces: Collection[str],
    entries: Iterable[NamedDatabase] = (),
    excluded: Collection[tuple[str, str]] = (),
) -> list[PodDatabase]:
    """Returns the named databases, and those of all other pods except ``excluded`` (namespace and name).

    Without ``namespaces``, all but the system namespaces are searched. A server that does not respond still counts, so
    that the checks report it.
    """
    engines = {engine.name: engine for engine in DATABASE_ENGINES}
    pods = [pod for pod in _list_pods(cluster, namespaces) if _may_be_member(pod)]

    # The plan's entries come first, so that their pods do not form a second database.
    databases = []
    assigned = set(excluded)
    for entry in entries:
        if namespaces and entry.namespace not in namespaces:
            continue
        selected = [pod for pod in pods if _selects(entry, pod)]
        assigned.update(_key(pod) for pod in selected)
        databases += _named_databases(cluster, engines[entry.engine], entry, selected)

    unassigned = [pod for pod in pods if _key(pod) not in assigned]
    judged = [pod for pod in unassigned if is_judged(pod["metadata"]["namespace"], namespaces)]
    listings: _Listings = {}
    for engine in engines.values():
        servers = _examine(cluster, engine, judged, None, listings)
        by_namespace = grouped((server.namespace, server) for server in servers)
        for namespace, local in sorted(by_namespace.items()):
            # The selector of an entry may leave out the voters of its database.
            voters = {server.name for server in local if server.is_voter}
            for database in databases:
                if database.engine == engine and database.namespace == namespace:
                    database.voters |= voters

            databases += _databases(cluster, engine, local, None)
    return databases


def _list_pods(cluster: ConnectedCluster, namespaces: Collection[str]) -> list[Object]:
    resource = cluster.resource("v1", "Pod")
    if not namespaces:
        return resource.list()

    pods = []
    for namespace in sorted(namespaces):
        pods += resource.list(namespace)
    return pods


def _selects(entry: NamedDatabase, pod: Object) -> bool:
    if pod["metadata"]["namespace"] != entry.namespace:
        return False
    return entry.selector.items() <= labels_of(pod).items()


def _key(pod: Object) -> tuple[str, str]:
    return pod["metadata"]["namespace"], pod["metadata"]["name"]


def _may_be_member(pod: Object) -> bool:
    """Excludes jobs, which use the same images, and the helper pods of a run."""
    owner = controller(pod)
    return (
        not is_terminated(pod)
        and owner.get("kind") != "Job"
        and bool(owner or LABEL_RUN not in labels_of(pod))
    )


def _login(entry: NamedDatabase | None) -> Login:
    if not entry:
        return Login()
    return Login(entry.user, entry.password_env, entry.password_file, entry.port)


def _named_databases(
    cluster: ConnectedCluster, engine: Engine, entry: NamedDatabase, pods: list[Object]
) -> list[PodDatabase]:
    """An entry that selects no server becomes a database without members, which no check passes."""
    databases = _databases(cluster, engine, _examine(cluster, engine, pods, entry, {}), entry)
    return databases or [
        (engine.database_class or PodDatabase)(cluster, engine, entry.namespace, entry.name, {})
    ]


def _examine(
    cluster: ConnectedCluster,
    engine: Engine,
    pods: Sequence[Object],
    entry: NamedDatabase | None,
    listings: _Listings,
) -> list[_ServerPod]:
    """Returns the pods that run a server of the engine, each with the container that most likely holds its data."""

    def examine(pod: Object) -> _ServerPod | None:
        candidates = []
        for container in _candidates(engine, pod, entry):
            server = Server(cluster, *_key(pod), container["name"], _login(entry))
            key = (*_key(pod), server.container)
            if key not in listings:
                listings[key] = _processes(server)

            processes = listings[key]
            # If the processes cannot be listed, the image decides.
            is_server = (
                processes & engine.programs if processes else has_server_image(engine, container)
            )
            if is_server or (entry and entry.container):
                status = _status(engine, server)
                if engine.is_voter and engine.is_voter(container, status):
                    status = Status(primary=False, holds_data=False)
                candidates.append(_ServerPod(pod, server.container, processes, status))
                if status and status.holds_data:
                    return candidates[-1]

        # No server reported data. One that did not respond may hold some, so it comes before a voter.
        return min(candidates, key=lambda server: server.status is not None, default=None)

    return [server for server in parallel_map(examine, pods, workers=MAX_PARALLEL) if server]


def _candidates(engine: Engine, pod: Object, entry: NamedDatabase | None) -> list[Object]:
    """Returns the containers that may run a server, the most likely first."""
    containers: list[Object] = pod["spec"]["containers"]
    if entry:
        candidates = [
            container for container in containers if entry.container in {"", container["name"]}
        ]
    else:
        has_claim = any(
            "persistentVolumeClaim" in volume for volume in pod["spec"].get("volumes") or []
        )
        candidates = [c for c in containers if _is_candidate(engine, c, has_claim=has_claim)]

    return sorted(candidates, key=lambda container: not has_server_image(engine, container))


def _is_candidate(engine: Engine, container: Object, *, has_claim: bool) -> bool:
    """Whether a container's port or names suggest the engine.

    Variable names count only for a pod with a claim, since every client of a database has them too.
    """
    texts = [
        container["name"],
        container.get("image", ""),
        *command_line(container),
    ]
    texts += [variable["name"] for variable in container.get("env") or [] if has_claim]
    ports = declared_numbers([container])
    return engine.port in ports or bool(re.search(engine.keywords, " ".join(texts), re.IGNORECASE))


def has_server_image(engine: Engine, container: Object) -> bool:
    return bool(re.fullmatch(engine.images, program_of(container)))


def _processes(server: Server) -> frozenset[str]:
    """Returns the process names in a container, or none if it is not running or has no shell."""
    client = server.cluster.client
    command = ["sh", "-c", _PROCESSES]
    try:
        done = execute(
            client,
            server.pod,
            server.namespace,
            command,
            container=server.container,
            timeout=TIMEOUT,
        )
    except RequestError:
        return frozenset()

    return frozenset(done.stdout.splitlines())


def _status(engine: Engine, server: Server) -> Status | None:
    try:
        with closing(engine.connect(server, TIMEOUT)) as session:
            return session.status()
    except K8shaError:
        return None


def _databases(
    cluster: ConnectedCluster,
    engine: Engine,
    servers: list[_ServerPod],
    entry: NamedDatabase | None,
) -> list[PodDatabase]:
    """Returns the databases that the servers of one namespace form."""
    voters = [server for server in servers if server.is_voter]
    members = _members(servers, voters)
    sharded_controllers = {server.controller for server in members if server.shard}
    database_class = engine.database_class or PodDatabase

    databases = []
    for group in _groups(members, together=entry is not None):
        responding = [server for server in group if server.status]
        shard = responding[0].shard if responding else ""
        other_shards = _other_shards(group, shard, members)

        # A server that does not respond has no known shard. The other pods of its controller are not its members.
        may_be_sharded = any(server.controller in sharded_controllers for server in group)
        only = _names(group) if shard or entry or may_be_sharded else frozenset()

        name = entry.name if entry else _name(group)
        containers = {server.controller: server.container for server in group}
        processes = frozenset().union(*(server.processes for server in group))
        delayed = [server for server in group if server.is_delayed]
        database = database_class(
            cluster,
            engine,
            group[0].namespace,
            name,
            containers,
            only=only,
            shard=shard,
            login=_login(entry),
            voters=_names(voters + other_shards),
            processes=processes,
            delayed=_names(delayed),
            **_plan_settings(entry),
        )
        databases.append(database)

    return sorted(databases, key=str)


def _members(servers: list[_ServerPod], voters: list[_ServerPod]) -> list[_ServerPod]:
    """Returns the servers that hold data. One that does not respond counts, unless its controller runs voters."""
    voter_controllers = {server.controller for server in voters}
    members = []
    for server in servers:
        if server.is_voter:
            continue
        if server.status or server.controller not in voter_controllers:
            members.append(server)
    return members


def _other_shards(
    group: list[_ServerPod], shard: str, members: list[_ServerPod]
) -> list[_ServerPod]:
    """Returns the servers of the other shards of a sharded database. They vote on this shard's failover."""
    if not shard:
        return []

    identifiers = set().union(*(server.identifiers for server in group))
    others = [server for server in members if server.shard not in {"", shard}]
    return [server for server in others if server.identifiers & identifiers]


def _names(servers: Iterable[_ServerPod]) -> frozenset[str]:
    return frozenset(server.name for server in servers)


def _plan_settings(entry: NamedDatabase | None) -> dict[str, Any]:
    """Returns the arguments of `PodDatabase` that only the plan can give."""
    if entry is None:
        return {}
    return {
        "in_plan": True,
        "failover": entry.failover,
        "rpo": entry.rpo,
        "wait_for_replicas": entry.wait_for_replicas,
        "named_endpoints": entry.endpoints,
        "clients_reconnect": bool(entry.clients_reconnect),
        "prevents": frozenset(entry.prevents),
    }


def _groups(servers: list[_ServerPod], *, together: bool) -> list[list[_ServerPod]]:
    """Returns the servers of each database. Two servers that share a key belong to the same one."""
    groups: list[tuple[set[tuple[str, str]], list[_ServerPod]]] = []
    for server in servers:
        server_keys = _group_keys(server, together=together)

        # A server may connect several groups that had nothing in common before.
        keys = set(server_keys)
        members = []
        separate = []
        for group_keys, group_members in groups:
            if group_keys & server_keys:
                keys |= group_keys
                members += group_members
            else:
                separate.append((group_keys, group_members))
        groups = [*separate, (keys, [*members, server])]

    return [members for _, members in groups]


def _group_keys(server: _ServerPod, *, together: bool) -> set[tuple[str, str]]:
    """Returns the keys by which a server joins others in one database. ``together`` joins all that are not sharded.

    The servers of one shard are joined. Others are joined if they have the same controller, even if they do not
    replicate, or if they report a common identifier.
    """
    if server.shard:
        owners = server.identifiers or {server.controller}
        return {(f"shard {server.shard}", owner) for owner in owners}

    keys = {("identifier", identifier) for identifier in server.identifiers}
    keys.add(("controller", "" if together else server.controller))
    return keys


def _name(servers: list[_ServerPod]) -> str:
    """Returns the controller's name, or what the names of several have in common: ``orders`` for ``orders-primary`` and
    ``orders-read``."""
    names = set()
    for server in servers:
        name = server.controller.partition("/")[2]
        names.add(without_template_hash(name, server.pod))

    # As paths, the names are compared word by word, not letter by letter.
    common = posixpath.commonpath([name.replace("-", "/") for name in names])
    return common.replace("/", "-") or min(names)
