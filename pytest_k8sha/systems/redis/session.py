"""A session with a Redis or Valkey server. A test table is one list."""

from __future__ import annotations

from binascii import crc_hqx
from dataclasses import dataclass
from functools import cache, cached_property
from itertools import count

from pytest_k8sha.extension import (
    Inconclusive,
    K8shaError,
    Record,
    Replication,
    Server,
    SqlRefused,
    Status,
)
from pytest_k8sha.systems.redis.client import Client

SLOTS = 16384
WAIT_MILLISECONDS = 1000

SENTINEL_CHANNEL = "__sentinel__:hello"
"""Each Sentinel subscribes to this channel on the servers that it monitors."""

_WAIT_REMEDY = (
    "run two replicas, let the application send `WAIT 1 TIMEOUT` after each write that must survive, and declare that "
    "with `wait_for_replicas: 1` under `databases` in the restore plan; or accept a loss with `rpo` there"
)
FENCING_REMEDY = (
    "with two replicas running, set min-replicas-to-write 1 and min-replicas-max-lag 3, so that an isolated primary "
    "stops accepting writes; that only limits the loss"
)
PERSISTENCE_REMEDY = (
    "a primary that restarts empty also empties its replicas, so run `CONFIG SET appendonly yes` on each member, and "
    "then put that setting in the configuration; to move the data to claims, restart the replicas first, and fail over "
    "before you restart the primary"
)
_MORE_REPLICAS_REMEDY = (
    "let the application wait for at least half of the replicas, since one without the write may be promoted; WAIT "
    "cannot rule that out, so otherwise accept a loss with `rpo` under `databases` in the restore plan"
)


@dataclass(frozen=True)
class Shard:
    """The shard of a Cluster node."""

    slots: str
    """The first range of its slots, such as ``0-5460``, or empty if it has none. A failover keeps it."""
    nodes: frozenset[str]
    """The IDs of all nodes of the cluster."""
    cluster_has_slots: bool

    @classmethod
    def parse(cls, lines: list[str]) -> Shard:
        """Returns the shard of the node that gave this reply to CLUSTER NODES."""
        # The columns are: id, address, flags, id of the primary or "-", four of state, and the slots.
        nodes = {columns[0]: columns for columns in map(str.split, lines)}
        slots = {}
        for node_id, columns in nodes.items():
            # An entry in brackets is a slot that is being moved.
            slots[node_id] = [entry for entry in columns[8:] if not entry.startswith("[")]

        myself = next(columns for columns in nodes.values() if "myself" in columns[2].split(","))
        primary_id = myself[0] if myself[3] == "-" else myself[3]
        first_range = min(slots.get(primary_id, []), key=_first_slot, default="")
        return cls(first_range, frozenset(nodes), any(slots.values()))

    def key(self, name: str) -> str:
        """Returns a key that starts with ``name`` and belongs to this shard."""
        if not self.slots:
            return name
        return f"{name}{{{_hash_tag(_first_slot(self.slots))}}}"


def _first_slot(slots: str) -> int:
    return int(slots.partition("-")[0])


@cache
def _hash_tag(slot: int) -> int:
    """Returns the first number that hashes to a slot. Redis Cluster hashes only the part of a key in braces."""
    return next(number for number in count() if crc_hqx(b"%d" % number, 0) % SLOTS == slot)


class RedisSession(Client):
    """Implements `pytest_k8sha.experiments.databases.engine.Session`."""

    def __init__(
        self, server: Server, timeout: float, wait_for_replicas: int = 0, monitored: str = ""
    ) -> None:
        super().__init__(server, timeout, monitored)
        self._wait_for_replicas = wait_for_replicas

    @cached_property
    def shard(self) -> Shard | None:
        """None unless the server is a node of a Cluster."""
        if self.info().get("cluster_enabled") != "1":
            return None
        return Shard.parse(self.values("CLUSTER NODES"))

    def optional(self, command: str) -> list[str]:
        """Runs a command, and returns no values if it is unknown, disabled or not permitted."""
        try:
            return self.values(command)
        except SqlRefused:
            return []

    def setting(self, name: str) -> str | None:
        """Returns a configuration value, or None if it cannot be read. CONFIG GET replies with the name and the
        value."""
        return next(iter(self.optional(f"CONFIG GET {name}")[1:]), None)

    def status(self) -> Status:
        info = self.info()
        if "sentinel_masters" in info:
            return Status(primary=False, holds_data=False)

        primary = info["role"] == "master"
        shard = self.shard
        if shard:
            # A node without slots is a spare. If no node has any, the checks must report that.
            return Status(
                primary, shard.nodes, shard.slots, bool(shard.slots) or not shard.cluster_has_slots
            )

        is_writable = info.get("slave_read_only") == "0"
        problem = "replica-read-only is no; set it to yes" if is_writable else ""
        return Status(primary, frozenset({info["master_replid"]}), writable_replica=problem)

    def replication(self) -> Replication:
        info = self.info()
        wait = self._wait_for_replicas
        replicas = [value for name, value in info.items() if name.startswith("slave")]
        online = sum("state=online" in replica for replica in replicas)

        names = ["min-replicas-to-write", "min-replicas-max-lag", "appendonly"]
        if self.shard:
            names.append("cluster-node-timeout")
        settings = {name: self.setting(name) for name in names}
        described = [f"clients send WAIT {wait}" if wait else "clients do not send WAIT"]
        described.extend(f"{name} {value}" for name, value in settings.items() if value is not None)

        remedies = []
        if info.get("aof_enabled") != "1":
            remedies.append(PERSISTENCE_REMEDY)
        if not self.shard and settings["min-replicas-to-write"] in {"0", None}:
            remedies.append(FENCING_REMEDY)
        remedies.append(_MORE_REPLICAS_REMEDY if wait else _WAIT_REMEDY)

        if self.shard:
            outage_remedy = (
                "run three shards or more with two replicas each, on different nodes, "
                "and lower cluster-node-timeout"
            )
        else:
            outage_remedy = "run two replicas and three Sentinels on different nodes, and lower down-after-milliseconds"

        # Something else may promote a replica, so without a cluster or a Sentinel the failover is unknown.
        failover = True if self.shard or self._has_sentinels() else None
        node_timeout = settings.get("cluster-node-timeout")
        detection = int(node_timeout) / 1000 if node_timeout else None
        mode = "replication with WAIT" if wait else "asynchronous replication"
        return Replication(
            mode=mode,
            setting=", ".join(described),
            synchronous=0 < wait <= online,
            failover=failover,
            detection=detection,
            outage_remedy=outage_remedy,
            loss_remedy="; ".join(remedies),
            replaced_if_partitioned=True,
        )

    def _has_sentinels(self) -> bool:
        """Whether a Sentinel watches this server: each subscribes to a channel on it."""
        subscribers = self.optional(f"PUBSUB NUMSUB {SENTINEL_CHANNEL}")[1:]
        return subscribers not in ([], ["0"])

    def _key(self, table: str) -> str:
        return self.shard.key(table) if self.shard else table

    def create(self, table: str) -> None:
        """The first write creates the list."""

    def drop(self, table: str) -> None:
        # A primary that refuses writes also refuses DEL.
        if self.values(f"EXISTS {self._key(table)}") != ["0"]:
            self(f"DEL {self._key(table)}")

    def write(self, table: str, seq: int, payload: bytes) -> str:
        """Appends a record to the list, and waits for as many replicas as the plan says.

        Raises `Inconclusive` if the write was applied, but too few replicas confirmed it.
        """
        try:
            key = self._key(table)
        except Inconclusive as error:
            raise SqlRefused(str(error)) from error  # nothing was written

        # A write that a proxy delays must not create the list again after the experiment has deleted it.
        item = f"{key} {seq:d}:{payload.hex()}"
        if not self.is_remote or self.values(f"RPUSHX {item}") == ["0"]:
            self(f"RPUSH {item}")

        wait = self._wait_for_replicas
        if wait:
            try:
                [replicas] = self.values(f"WAIT {wait:d} {WAIT_MILLISECONDS}")
            except K8shaError as error:
                raise Inconclusive(f"{self} applied the write, and WAIT failed: {error}") from error

            if int(replicas) < wait:
                raise Inconclusive(
                    f"{self} applied the write, and {replicas} of {wait} replicas confirmed it"
                )
        return ""

    def read(self, table: str) -> list[Record]:
        if self.shard:
            self("READONLY")  # otherwise a replica redirects reads too
        items = [item.partition(":") for item in self.values(f"LRANGE {self._key(table)} 0 -1")]
        return [Record(int(seq), bytes.fromhex(payload)) for seq, _, payload in items]

    def replication_problem(self) -> str:
        info = self.info()
        if info["role"] == "master":
            return "it is a primary itself"
        if info.get("master_link_status") == "up":
            return ""

        primary = f"{info['master_host']}:{info['master_port']}"
        if info.get("master_sync_in_progress") == "1":
            return f"it is still copying the data of {primary}"

        seconds = int(info.get("master_link_down_since_seconds", -1))
        since = f"for {seconds} s" if seconds >= 0 else "since it started"
        return f"its link to {primary} has been down {since}; check that address and masterauth, and read its log"
