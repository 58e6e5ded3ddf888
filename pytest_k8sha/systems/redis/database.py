"""Redis and Valkey, which have the same protocol. To `PodDatabase` they add Sentinel's timeout, clients that wait,
caches and dumps."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.experiments.databases.operators import primary_of
from pytest_k8sha.experiments.databases.pod_database import STATEMENT_TIMEOUT
from pytest_k8sha.extension import (
    Endpoint,
    Engine,
    K8shaError,
    Object,
    RestorableDatabase,
    Server,
    SqlRefused,
    Status,
    labels_of,
)
from pytest_k8sha.systems.redis import dumps, opstree
from pytest_k8sha.systems.redis.client import Client
from pytest_k8sha.systems.redis.session import RedisSession

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.databases.dump_restore import DumpScripts, Table
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan
    from pytest_k8sha.extension import Replication

# The keys of a volume that keeps no data beyond its pod. Every volume has the key "name".
_TEMPORARY_VOLUMES = frozenset(
    {"name", "emptyDir", "configMap", "secret", "projected", "downwardAPI"}
)


class RedisDatabase(RestorableDatabase):
    """A primary and its replicas: with Sentinels, without them, or as one shard of a Redis Cluster."""

    def session(self, member: str, timeout: float = STATEMENT_TIMEOUT) -> RedisSession:
        server = Server(self.cluster, self.namespace, member, self.container(member), self.login)
        return RedisSession(server, timeout, self.wait_for_replicas)

    def sentinel_endpoints(self) -> list[Endpoint]:
        """Returns one endpoint with the addresses of all Sentinels, if there are any. The one in the primary's pod
        is last."""
        if self.shard or not (sentinels := dict(self._sentinels())):
            return []

        pods = self.cluster.resource("v1", "Pod")
        primary = primary_of(self)
        names = sorted(sentinels, key=lambda name: name == primary)
        hosts = " ".join(pods.get(name, self.namespace)["status"]["podIP"] for name in names)
        monitored = sentinels[names[0]]
        return [
            Endpoint(
                "Sentinel", hosts, int(monitored["sentinel-port"]), monitored=monitored["name"]
            )
        ]

    def client_sessions(
        self,
        server: Server,
        endpoint: Endpoint,
        table: str,  # noqa: ARG002
        timeout: float,
    ) -> Iterator[RedisSession]:
        yield RedisSession(server, timeout, self.wait_for_replicas, endpoint.monitored)

    def replication(self) -> Replication:
        """Adds Sentinel's ``down-after-milliseconds`` as the time to detect a failure.

        A partition must outlast Sentinel's timeout, which only the Sentinels know.
        """
        replication = super().replication()
        if any(opstree.LABEL in labels_of(pod).items() for pod in self.pods()):
            replication = opstree.explain(replication)
        if self.shard or not replication.failover or (milliseconds := self._down_after()) is None:
            return replication

        setting = f"{replication.setting}, down-after-milliseconds {milliseconds}"
        return replace(replication, setting=setting, detection=milliseconds / 1000)

    def failover_problem(self) -> str:
        """Returns why a failover cannot work yet, or "".

        A new Sentinel needs some seconds to find the replicas and the other Sentinels.
        """
        problem = super().failover_problem()
        if problem:
            return problem

        if self.shard:
            return ""

        for name, primary in self._sentinels():
            if int(primary["num-slaves"]) < len(self.members()) - 1:
                return f"the Sentinel in {name} knows only {primary['num-slaves']} of the replicas"
            sentinels = int(primary["num-other-sentinels"]) + 1
            if sentinels < int(primary["quorum"]):
                return f"the Sentinel in {name} knows {sentinels} Sentinels, and its quorum is {primary['quorum']}"
        return ""

    def _down_after(self) -> int | None:
        return next(
            (int(primary["down-after-milliseconds"]) for _, primary in self._sentinels()), None
        )

    def _sentinels(self) -> Iterator[tuple[str, dict[str, str]]]:
        """Yields the pod of each Sentinel that monitors the primary, and what it knows about the primary. Sentinels run
        in their own pods or in sidecars."""
        with self.session(primary_of(self)) as session:
            run_id = session.info()["run_id"]

        members = self.members()
        for pod in self.cluster.resource("v1", "Pod").list(self.namespace):
            name = pod["metadata"]["name"]
            if name not in {*members, *self.voters}:
                continue

            for container in pod["spec"]["containers"]:
                if name in members and container["name"] == self.container(name):
                    continue  # the server itself
                # 26379 is Sentinel's default port.
                if not re.search("sentinel|26379", json.dumps(container), re.IGNORECASE):
                    continue

                login = replace(self.login, port=0)
                server = Server(self.cluster, self.namespace, name, container["name"], login)
                with suppress(K8shaError), Client(server, STATEMENT_TIMEOUT) as sentinel:
                    primary = _monitored(sentinel.values("SENTINEL MASTERS"), run_id)
                    if primary:
                        yield name, primary | {"sentinel-port": sentinel.info()["tcp_port"]}

    def lagging(self, timeout: float) -> dict[str, str]:
        try:
            return super().lagging(timeout)
        except SqlRefused as error:
            if not str(error).startswith("NOREPLICAS"):
                raise

        # The primary refused the test write because too few replicas are connected. Ask each replica why.
        problems = {}
        for replica in sorted(set(self.members()) - {primary_of(self)}):
            with self.session(replica) as session:
                problem = session.replication_problem()
                if problem:
                    problems[replica] = (
                        f"{problem}; the primary refuses writes because of min-replicas-to-write"
                    )

        return problems or super().lagging(timeout)

    def exemption(self) -> str:
        """Returns why a single server that persists nothing is treated as a cache, or "" if it is checked."""
        pods = self.pods()
        if self.in_plan or self.shard or len(pods) != 1:
            return ""
        if all(
            volume.keys() <= _TEMPORARY_VOLUMES for volume in pods[0]["spec"].get("volumes") or []
        ):
            reason = "its pod has no persistent volume"
        else:
            with self.session(pods[0]["metadata"]["name"]) as session:
                if session.setting("save") != "" or session.setting("appendonly") != "no":
                    return ""
            reason = 'it has save "" and appendonly no'

        return (
            f"it is treated as a cache: it has no replica and {reason}, so a new pod starts empty; if its data must "
            "survive, name it under `databases` in the restore plan"
        )

    def dump_scripts(self, member: str) -> DumpScripts:
        with self.session(member) as session:
            return dumps.scripts(session)

    def table_digests(
        self,
        server: Server,
        plan: ApplicationPlan,
        like: Mapping[str, Table] | None,
        *,
        scratch: bool,  # noqa: ARG002 - the login finds a scratch server too
    ) -> dict[str, Table]:
        with RedisSession(server, plan.takes) as session:
            return dumps.digests(session, plan.only_database, like or {})


def _monitored(masters: list[str], run_id: str) -> dict[str, str]:
    """Returns the fields of the primary with this run id, or an empty dict.

    ``masters`` alternates field names and values, and the fields of each primary start with ``name``.
    """
    primaries: list[dict[str, str]] = []
    for name, value in list(pairwise(masters))[::2]:
        if name == "name" or not primaries:
            primaries.append({})
        primaries[-1][name] = value

    return next((primary for primary in primaries if primary.get("runid") == run_id), {})


def _is_silent_sentinel(container: Object, status: Status | None) -> bool:
    """Whether a container that does not respond starts a Sentinel and no other server."""
    if status is not None:
        return False

    argv = command_line(container)
    command = " ".join(argv).replace(" -c ", "\n")  # the script of `sh -c` starts a line
    # Matches "exec /usr/bin/redis-server /etc/sentinel.conf --sentinel", and captures "server" and the arguments.
    starts = re.findall(
        r"(?m)(?:^|exec |;|&&) *(?:\S*/)?(?:redis|valkey)-(sentinel|server)(?!\S)(.*)", command
    )
    if not starts:
        return program_of(container).endswith("-sentinel")
    return all(program == "sentinel" or "--sentinel" in arguments for program, arguments in starts)


DATABASE_ENGINES = [
    Engine(
        name=name.title(),
        programs=frozenset({f"{name}-server", f"{name}-sentinel"}),
        keywords="redis|valkey|sentinel",
        images=f"{name}(-cluster|-sentinel|-stack|-stack-server|-bundle)?",
        port=6379,
        connect=RedisSession,
        managers=r"(redis|valkey)-sentinel|--sentinel|sentinel[ .](monitor|conf)",
        database_class=RedisDatabase,
        clients_can_wait=True,
        is_voter=_is_silent_sentinel,
        proxies="haproxy",
    )
    for name in ("redis", "valkey")
]
