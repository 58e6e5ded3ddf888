"""Derives a server's role and replication mode from its variables. MySQL 8 renamed "master" to "source" and "slave" to
"replica" in all names, so the lookups here use the new words for every version."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pytest_k8sha.extension import Inconclusive, Replication, Status

GROUP_SUSPICION = 5.0
"""Seconds until Group Replication suspects a silent member. It cannot be configured."""

QUORUM_SIZE = 3
"""The smallest group that keeps a majority when it loses a member."""

_TRUE = frozenset({"true", "yes", "on", "1"})
_DURABLE = "set innodb_flush_log_at_trx_commit=1 and sync_binlog=1"


def current_name(name: str) -> str:
    """Returns a name in lower case, with the words of MySQL 8."""
    return name.lower().replace("master", "source").replace("slave", "replica")


@dataclass(frozen=True)
class State:
    """What a server reports. ``variables`` has system and status variables, by the server's own names."""

    variables: Mapping[str, str]
    channels: Sequence[Mapping[str, str]] = ()
    """The rows of SHOW REPLICA STATUS."""
    members: Sequence[Mapping[str, str]] = ()
    """The rows of performance_schema.replication_group_members."""
    replicas: Sequence[str] = ()
    """The server ids of the connected replicas. Needed only for a writable server with channels."""
    _names: dict[str, str] = field(default_factory=dict, init=False)
    """The server's own name for each variable, by its current name."""

    def __post_init__(self) -> None:
        for name in self.variables:
            # A server may have both the old and the new name. The new one wins.
            if current_name(name) not in self.variables or current_name(name) == name:
                self._names[current_name(name)] = name

    def __getitem__(self, name: str) -> str:
        """Returns a variable by its current name, or "" if the server does not have it."""
        return self.variables.get(self._names.get(name, ""), "")

    def settings(self, *names: str) -> str:
        """Formats those of the variables that the server has as ``NAME=VALUE``, with its own names."""
        return ", ".join(
            f"{self._names[name]}={self[name]}" for name in names if name in self._names
        )

    @property
    def is_mariadb(self) -> bool:
        return "mariadb" in self["version"].lower()

    @property
    def is_galera(self) -> bool:
        return self["wsrep_on"] != "OFF" and self["wsrep_provider"].lower() not in {"", "none"}

    @property
    def is_group(self) -> bool:
        return self["group_replication_group_name"] not in {"", "NULL"}

    @property
    def is_read_only(self) -> bool:
        return self["read_only"] != "OFF"

    def status(self) -> Status:
        """Returns the server's role. A primary accepts writes, is not a replica, and has its quorum."""
        identifiers = self._identifiers()
        writable = self._writable_replica_problem()
        primary = not self.is_read_only and not writable and not self._quorum_problem()
        has_delay = any(channel.get("sql_delay", "0") != "0" for channel in self.channels)
        return Status(
            primary,
            identifiers,
            writable_replica=writable,
            component=self._component(),
            delayed=has_delay and not primary,
        )

    def _identifiers(self) -> frozenset[str]:
        """Returns the names that this server shares with the other members of its database."""
        identifiers = {self["server_uuid"], self["wsrep_cluster_state_uuid"].strip("0-")}
        identifiers.update(member["member_id"] for member in self.members)
        identifiers.update(channel.get("source_uuid", "") for channel in self.channels)

        # MariaDB has no server UUID. Its replicas name the primary's pod, or a Service named like its StatefulSet.
        sources = [channel["source_host"].partition(".")[0] for channel in self.channels]
        for host in (self["hostname"], *sources):
            if not host.isdigit():  # digits are the start of an IP address
                identifiers.add(re.sub(r"-\d+$", "", host))

        return frozenset(identifiers - {""})

    def _writable_replica_problem(self) -> str:
        """Describes a replica that accepts writes, with the remedy. Empty for any other server."""
        if self.is_read_only:
            return ""
        reason = self._why_replica()
        if not reason:
            return ""

        option = "read_only" if self.is_mariadb else "super_read_only"
        return (
            f"{reason}, and read_only is OFF; run SET GLOBAL {option}=ON on it, and add {option}=ON to the "
            "configuration of the replicas"
        )

    def _why_replica(self) -> str:
        """Returns why a write on this server would be an errant transaction.

        A server that keeps a channel after its promotion, or replicates from its own replica, is still a primary.
        """
        if self.is_group and self._member_state() != "ONLINE":
            return f"it is {self._member_state()} in its replication group"

        for channel in self.channels:
            stopped = channel["replica_io_running"] == channel["replica_sql_running"] == "No"
            if not (stopped and self.replicas) and channel["source_server_id"] not in self.replicas:
                return f"it is a replica of {channel['source_host']}"
        return ""

    def _member_state(self) -> str:
        return next(
            (m["member_state"] for m in self.members if m["member_id"] == self["server_uuid"]),
            "OFFLINE",
        )

    def _quorum_problem(self) -> str:
        """Returns why a member of Galera or Group Replication is not part of a quorum, or ""."""
        is_galera_ready = self["wsrep_cluster_status"] == "Primary" and self["wsrep_ready"] == "ON"
        if self.is_galera and not is_galera_ready:
            return f"it is not in Galera's primary component ({self.settings('wsrep_cluster_status', 'wsrep_ready')})"
        if self.is_group and self._member_state() != "ONLINE":
            return f"its Group Replication state is {self._member_state()}"

        unreachable = sum(member["member_state"] == "UNREACHABLE" for member in self.members)
        if self.members and 2 * unreachable >= len(self.members):
            return f"it cannot reach {unreachable} of the {len(self.members)} members of its group"
        return ""

    def _component(self) -> str:
        """Identifies the side of a split that the server is on, if several members accept writes.

        Both sides of a split keep the cluster's UUID, so they are told apart by their size or their members.

        Galera's wsrep_incoming_addresses cannot be compared: it lacks the members that joined while this one
        waited for its snapshot. Two equal sides of several members count as one, and only the missing writes
        reveal them.
        """
        if self.is_galera:
            size = self["wsrep_cluster_size"]
            return f"{self['wsrep_cluster_state_uuid']} {self['wsrep_gcomm_uuid'] if size == '1' else size}"
        if self.is_group and self["group_replication_single_primary_mode"] == "OFF":
            return " ".join(sorted(member["member_id"] for member in self.members))
        return ""

    def problem(self) -> str:
        """Returns why the server does not replicate. Raises `Inconclusive` if it ignores the test tables by design."""
        if self.is_galera or self.is_group:
            return self._quorum_problem()
        if not self.channels:
            return "it has no source: SHOW REPLICA STATUS is empty"
        return "; ".join(filter(None, map(self._channel_problem, self.channels)))

    def _channel_problem(self, channel: Mapping[str, str]) -> str:
        if channel["last_sql_errno"] != "0":  # the error's text quotes rows and statements
            return f"it cannot apply a transaction (error {channel['last_sql_errno']}); see SHOW REPLICA STATUS"
        if channel["last_io_errno"] != "0":
            return f"it cannot read from {channel['source_host']}: {channel['last_io_error']}"
        if "No" in {channel["replica_io_running"], channel["replica_sql_running"]}:
            if self["skip_replica_start"] == "ON":
                return f"replication does not start with the server ({self.settings('skip_replica_start')})"
            return "its replication threads are stopped"

        for name in ("replicate_do_db", "replicate_do_table", "replicate_wild_do_table"):
            if channel.get(name):
                raise Inconclusive(
                    f"a replica does not apply the test writes, because of {name}={channel[name]}"
                )
        return ""

    def replication(self) -> Replication:
        """Describes how the database replicates and fails over, from the variables of its primary."""
        if self.is_galera:
            return self._galera()
        return self._group() if self.is_group else self._source()

    def _galera(self) -> Replication:
        # The value looks like "evs.suspect_timeout = PT5S; pc.ignore_sb = false".
        options = dict(re.findall(r"([\w.]+) = ([^;]*)", self["wsrep_provider_options"]))
        split_brain_options = ("pc.ignore_sb", "pc.ignore_quorum")
        unsafe = [name for name in split_brain_options if options.get(name, "").lower() in _TRUE]
        size = int(self["wsrep_cluster_size"] or 0)

        settings = [self.settings("wsrep_cluster_size")]
        for name in (*split_brain_options, "evs.suspect_timeout"):
            if name in options:
                settings.append(f"{name}={options[name]}")

        if unsafe:
            remove = f", then remove {' and '.join(unsafe)} from wsrep_provider_options"
            prevents: frozenset[str] = frozenset()
        else:
            remove = ""
            prevents = frozenset({"value-vanished"})

        outage_remedy = (
            "run three members on different nodes, and keep evs.suspect_timeout below the objective"
        )
        # Without pc.recovery, a restarted member joins under a new UUID. If the others lost the quorum
        # meanwhile, they keep waiting for the old one.
        if options.get("pc.recovery", "true").lower() not in _TRUE:
            outage_remedy += (
                "; also remove pc.recovery from wsrep_provider_options, "
                "so that a lost quorum returns when all members are back"
            )

        return Replication(
            "Galera replication",
            ", ".join(settings),
            synchronous=size > 1,
            failover=size >= QUORUM_SIZE or bool(unsafe),
            detection=_seconds(options.get("evs.suspect_timeout", "")),
            outage_remedy=outage_remedy,
            loss_remedy=f"run three members on different nodes{remove}, and let only a new cluster bootstrap itself",
            prevents=prevents,
        )

    def _group(self) -> Replication:
        settings = self.settings(
            "group_replication_single_primary_mode",
            "group_replication_member_expel_timeout",
            "group_replication_consistency",
        )
        online = [member for member in self.members if member["member_state"] == "ONLINE"]
        expel_timeout = float(self["group_replication_member_expel_timeout"] or 0)
        return Replication(
            "Group Replication",
            f"{len(self.members)} members, {settings}",
            synchronous=len(online) > 1,
            failover=len(self.members) >= QUORUM_SIZE,
            detection=GROUP_SUSPICION + expel_timeout,
            outage_remedy="run three members on different nodes, and keep group_replication_member_expel_timeout at "
            f"least {GROUP_SUSPICION:g} s below the objective",
            loss_remedy="keep group_replication_bootstrap_group=OFF except to create the group, and start every member "
            "with super_read_only=ON",
            prevents=frozenset({"value-vanished"}),
        )

    def _source(self) -> Replication:
        """Describes the replication from this server to its replicas through the binary log."""
        waits = self["rpl_semi_sync_source_status"] == "ON"
        if waits:
            timeout = int(self["rpl_semi_sync_source_timeout"]) / 1000
            mode = f"semi-synchronous replication that turns asynchronous after {timeout:g} s"
        else:
            mode = "asynchronous replication"

        semi_sync = []
        if self["rpl_semi_sync_source_enabled"] == "ON":
            suffixes = ("enabled", "status", "timeout", "wait_point")
            semi_sync = [f"rpl_semi_sync_source_{suffix}" for suffix in suffixes]

        durability = ("innodb_flush_log_at_trx_commit", "sync_binlog")
        remedies = []
        if any(self[name] != "1" for name in durability):
            remedies.append(_DURABLE)
        remedies.append(self._semi_sync_remedy())

        return Replication(
            mode,
            self.settings(*semi_sync, *durability),
            synchronous=waits,
            outage_remedy="use Group Replication or Galera with three members, or an operator that promotes a replica",
            loss_remedy="; ".join(remedies),
        )

    def _semi_sync_remedy(self) -> str:
        """Returns how to turn on semi-synchronous replication, in the names that this server knows."""
        has_old_names = (
            self.is_mariadb
            or self["version"].startswith("5.")
            or "master" in self._names.get("rpl_semi_sync_source_enabled", "")
        )
        source = "master" if has_old_names else "source"
        replica = "slave" if has_old_names else "replica"
        plugin = "" if self.is_mariadb else " (a plugin)"
        return (
            f"to survive a failover, run two replicas with rpl_semi_sync_{replica}_enabled=ON"
            f"{plugin}, restart their replication, and then set "
            f"rpl_semi_sync_{source}_enabled=ON, rpl_semi_sync_{source}_wait_point=AFTER_SYNC and a "
            f"rpl_semi_sync_{source}_timeout that is longer than any partition"
        )


def _seconds(period: str) -> float | None:
    """Parses a period of Galera, such as ``PT1M7.5S``."""
    parts = re.fullmatch(r"PT(?:([\d.]+)H)?(?:([\d.]+)M)?(?:([\d.]+)S)?", period.strip())
    if parts:
        return sum(
            float(part or 0) * unit
            for part, unit in zip(parts.groups(), (3600, 60, 1), strict=True)
        )
    return None
