"""Finds databases by the processes in their containers, and groups the servers by what they report.

Labels differ between StatefulSets, Helm charts and operators, so none is required.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.execute import execute
from pytest_k8sha.clusters.kube.objects import controller, labels_of, name_of
from pytest_k8sha.core.errors import K8shaError, RequestError
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.disaster_recovery.databases.engine import (
    DATABASE_ENGINES,
    Engine,
    Login,
    Server,
    Status,
)
from pytest_k8sha.disaster_recovery.databases.pod_database import PodDatabase, group_of
from pytest_k8sha.rules.workloads.inventory import is_judged
from pytest_k8sha.rules.workloads.model import is_terminated

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.disaster_recovery.databases.named import NamedDatabase

MAX_PARALLEL = 8
TIMEOUT = 30.0

_PROCESSES = 'for file in /proc/[0-9]*/comm; do read -r name < "$file" && echo "$name"; done 2> /dev/null; true'
"""Prints only the names, because a command line may contain a password."""

_Listings = dict[tuple[str, str, str], frozenset[str]]
"""The process names by namespace, pod and container. Several engines may examine one container."""


@dataclass(frozen=True)
class _Found:
    """A pod that runs a server. ``status`` is None if the server could not be asked."""

    pod: Object
    container: str
    processes: frozenset[str]
    status: Status | None


def describe() -> list[str]:
    """Returns what is searched for, for the message about a cluster without databases."""
    return [
        f"{engine.name}: pods that run {' or '.join(sorted(engine.programs))}"
        for engine in DATABASE_ENGINES
    ]


def discover(
    cluster: Cluster,
    namespaces: Collection[str],
    entries: Iterable[NamedDatabase] = (),
    excluded: Collection[tuple[str, str]] = (),
) -> list[PodDatabase]:
    """Returns the named databases, and those of all other pods except ``excluded`` (namespace and name).

    Without ``namespaces``, all but the system namespaces are searched. A server that does not respond still counts, so
    that the checks report it.
    """
    resource = cluster.resource("v1", "Pod")
    engines = {engine.name: engine for engine in DATABASE_ENGINES}
    listed = (
        [pod for name in sorted(namespaces) for pod in resource.list(name)]
        if namespaces
        else resource.list()
    )
    pods = [pod for pod in listed if _may_be_member(pod)]
    databases = []
    assigned = set(excluded)
    for entry in entries:
        if not namespaces or entry.namespace in namespaces:
            local_pods = (pod for pod in pods if _key(pod)[0] == entry.namespace)
            selected = [
                pod for pod in local_pods if entry.selector.items() <= labels_of(pod).items()
            ]
            assigned |= set(map(_key, selected))
            databases += _named_databases(cluster, engines[entry.engine], entry, selected)

    pods = [
        pod for pod in pods if _key(pod) not in assigned and is_judged(_key(pod)[0], namespaces)
    ]
    listings: _Listings = {}
    for engine in engines.values():
        servers = _examine(cluster, engine, pods, None, listings)
        for namespace in sorted({_key(server.pod)[0] for server in servers}):
            local = [server for server in servers if _key(server.pod)[0] == namespace]
            for in_plan in (
                db for db in databases if (db.engine, db.namespace) == (engine, namespace)
            ):
                in_plan.voters |= {
                    name_of(s.pod) for s in local if s.status and not s.status.holds_data
                }
            databases += _databases(cluster, engine, local, None)
    return databases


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
    cluster: Cluster, engine: Engine, entry: NamedDatabase, pods: list[Object]
) -> list[PodDatabase]:
    """An entry that selects no server becomes a database without members, which no check passes."""
    databases = _databases(cluster, engine, _examine(cluster, engine, pods, entry, {}), entry)
    return databases or [
        (engine.database_class or PodDatabase)(cluster, engine, entry.namespace, entry.name, {})
    ]


def _examine(
    cluster: Cluster,
    engine: Engine,
    pods: Sequence[Object],
    entry: NamedDatabase | None,
    listings: _Listings,
) -> list[_Found]:
    def examine(pod: Object) -> _Found | None:
        candidates = []
        for container in _candidates(engine, pod, entry):
            server = Server(cluster, *_key(pod), container["name"], _login(entry))
            key = (*_key(pod), server.container)
            if key not in listings:
                listings[key] = _processes(server)

            processes = listings[key]
            is_server = (
                processes & engine.programs if processes else _has_server_image(engine, container)
            )
            if is_server or (entry and entry.container):
                status = _status(engine, server)
                if engine.is_voter and engine.is_voter(container, status):
                    status = Status(primary=False, holds_data=False)
                candidates.append(_Found(pod, server.container, processes, status))
                if status and status.holds_data:
                    return candidates[-1]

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

    return sorted(candidates, key=lambda container: not _has_server_image(engine, container))


def _is_candidate(engine: Engine, container: Object, *, has_claim: bool) -> bool:
    """Variable names count only for a pod with a claim, since every client of a database has them too."""
    texts = [
        container["name"],
        container.get("image", ""),
        *container.get("command", []),
        *container.get("args", []),
    ]
    texts += [variable["name"] for variable in container.get("env") or [] if has_claim]
    ports = [port["containerPort"] for port in container.get("ports") or []]
    return engine.port in ports or bool(re.search(engine.keywords, " ".join(texts), re.IGNORECASE))


def _has_server_image(engine: Engine, container: Object) -> bool:
    image = re.split("[:@]", container.get("image", "").rpartition("/")[2])[0]
    return bool(re.fullmatch(engine.images, image))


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
    cluster: Cluster, engine: Engine, servers: list[_Found], entry: NamedDatabase | None
) -> list[PodDatabase]:
    """Returns the databases that the servers of one namespace form."""
    voters = [server for server in servers if server.status and not server.status.holds_data]
    voter_groups = {group_of(server.pod) for server in voters}
    members = [
        s
        for s in servers
        if (s.status.holds_data if s.status else group_of(s.pod) not in voter_groups)
    ]
    shards = [
        (server, server.status) for server in members if server.status and server.status.shard
    ]
    sharded_groups = {group_of(server.pod) for server, _ in shards}
    databases = []
    for group in _groups(members, together=entry is not None):
        shard = next((server.status.shard for server in group if server.status), "")
        identifiers = {
            key for server in group if server.status for key in server.status.identifiers
        }
        siblings = [
            s
            for s, status in shards
            if shard and status.shard != shard and status.identifiers & identifiers
        ]
        # A server that does not respond has no known shard. The other pods of its controller are not its members.
        is_partial = bool(shard or entry) or any(
            group_of(server.pod) in sharded_groups for server in group
        )
        database = (engine.database_class or PodDatabase)(
            cluster,
            engine,
            _key(group[0].pod)[0],
            entry.name if entry else _name(group),
            {group_of(server.pod): server.container for server in group},
            only=frozenset(name_of(server.pod) for server in group if is_partial),
            shard=shard,
            login=_login(entry),
            voters=frozenset(name_of(server.pod) for server in (*voters, *siblings)),
            processes=frozenset(name for server in group for name in server.processes),
            failover=entry.failover if entry else None,
            rpo=entry.rpo if entry else 0.0,
            wait_for_replicas=entry.wait_for_replicas if entry else 0,
            in_plan=entry is not None,
            named_endpoints=entry.endpoints if entry else None,
            clients_reconnect=bool(entry and entry.clients_reconnect),
            prevents=frozenset(entry.prevents if entry else ()),
            delayed=frozenset(
                name_of(server.pod) for server in group if server.status and server.status.delayed
            ),
        )
        databases.append(database)
    return sorted(databases, key=str)


def _groups(servers: list[_Found], *, together: bool) -> list[list[_Found]]:
    """Joins the servers of one shard. Joins others if they have the same controller, even if they do not replicate, or
    if they report a common identifier."""
    groups: list[tuple[set[tuple[str, str]], list[_Found]]] = []
    for server in servers:
        status = server.status
        keys = (
            {("identifier", identifier) for identifier in status.identifiers} if status else set()
        )
        if status and status.shard:
            keys = {
                (f"shard {status.shard}", key)
                for key in status.identifiers or [group_of(server.pod)]
            }
        else:
            keys.add(("controller", "" if together else group_of(server.pod)))

        joined = [group for group in groups if group[0] & keys]
        groups = [group for group in groups if not group[0] & keys]
        members = [member for _, group in joined for member in group]
        groups.append((keys.union(*(other for other, _ in joined)), [*members, server]))

    return [candidates for _, candidates in groups]


def _name(servers: list[_Found]) -> str:
    """Returns the controller's name, or what the names of several have in common: ``orders`` for ``orders-primary`` and
    ``orders-read``."""
    names = set()
    for server in servers:
        name = group_of(server.pod).partition("/")[2]
        suffix = labels_of(server.pod).get("pod-template-hash")
        names.add(name.removesuffix(f"-{suffix}") if suffix else name)

    return posixpath.commonpath([name.replace("-", "/") for name in names]).replace(
        "/", "-"
    ) or min(names)
