"""Interprets what a member reports about its replica set."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from pytest_k8sha.extension import Replication

if TYPE_CHECKING:
    from pytest_k8sha.systems.mongodb.transports import Document

DEFAULTS_SINCE = 9
"""The wire version of MongoDB 4.4, the first with a cluster-wide default write concern."""

IMPLICIT_MAJORITY_SINCE = 13
"""The wire version of MongoDB 5.0."""

DELAY_TOLERANCE = 30.0
"""Seconds that a delayed member may lag beyond its delay. An idle primary writes to the oplog only every 10 s."""

NOT_A_MEMBER = "it is not a member of a replica set; add it with rs.add() on the primary, or run rs.initiate() once"
LOCKED = "db.fsyncLock() has locked it against writes; run db.fsyncUnlock() on it when its backup has finished"

STANDALONE = Replication(
    "a standalone server",
    "replication.replSetName is not set",
    synchronous=False,
    failover=False,
    outage_remedy="convert it to a replica set of three members that hold data",
    loss_remedy="write with j: true, or convert it to a replica set of three members that hold data",
)


def identifiers(hello: Document) -> frozenset[str]:
    """Returns ``SET/HOST`` for each member in a reply to ``hello``, except for loopback addresses.

    The name alone does not identify a replica set, since most are called rs0.
    """
    hosts = [host for key in ("hosts", "passives") for host in hello.get(key, [])]
    return frozenset(
        f"{hello['setName']}/{host}" for host in hosts if not host.startswith(("localhost", "127."))
    )


def delay(hello: Document) -> float:
    """Returns the seconds by which the member is configured to lag."""
    return float(hello.get("secondaryDelaySecs") or hello.get("slaveDelay") or 0)


def replication(hello: Document, config: Document, defaults: Document | None) -> Replication:
    """Describes how a replica set replicates and fails over, from the replies of its primary.

    ``defaults`` is the reply of getDefaultRWConcern, or None for a server that does not have that command.
    """
    members = config["members"]
    settings = config.get("settings", {})
    voters = [member for member in members if member.get("votes", 1)]
    can_fail_over = _can_fail_over(voters, hello["me"])
    w, source = _write_concern(hello, settings, voters, defaults)
    # A string is "majority" or a custom write concern.
    synchronous = len(members) > 1 and (isinstance(w, str) or w > 1)

    if len(members) <= 1:
        mode = "a replica set of one member"
    elif synchronous:
        mode = "synchronous replication"
    else:
        mode = "asynchronous replication"

    timeout = int(settings.get("electionTimeoutMillis", 10_000))
    if can_fail_over:
        outage_remedy = (
            "keep a majority of the voting members available and holding data, and lower "
            f"settings.electionTimeoutMillis (now {timeout}) with rs.reconfig()"
        )
    else:
        outage_remedy = "run three voting members on different nodes, at least two of them with a priority above 0"

    loss_remedy = "" if w == "majority" else _loss_remedy(hello, voters, defaults)
    read_level = (defaults or {}).get("defaultReadConcern", {}).get("level")
    prevents = {"value-vanished"} if read_level == "majority" else set()
    shown_w = w if isinstance(w, str) else int(w)
    return Replication(
        mode,
        f"{source} is w: {shown_w}, electionTimeoutMillis is {timeout}",
        synchronous=synchronous,
        failover=can_fail_over,
        detection=timeout / 1000,
        prevents=frozenset(prevents),
        outage_remedy=outage_remedy,
        loss_remedy=loss_remedy,
    )


def _can_fail_over(voters: list[Document], primary: str) -> bool:
    """Whether the other voters are a majority, and one of them can become the primary."""
    peers = [member for member in voters if member["host"] != primary]
    has_candidate = any(peer.get("priority", 1) and not peer.get("arbiterOnly") for peer in peers)
    return has_candidate and len(peers) >= _majority(voters)


def _majority(voters: list[Document]) -> int:
    return len(voters) // 2 + 1


def _write_concern(
    hello: Document, settings: Document, voters: list[Document], defaults: Document | None
) -> tuple[str | float, str]:
    """Returns the ``w`` of a write that sets none, and the name of the setting that it comes from."""
    concern = (defaults or {}).get("defaultWriteConcern")
    if concern:
        return concern.get("w", 1), "defaultWriteConcern"

    if hello["maxWireVersion"] < IMPLICIT_MAJORITY_SINCE:
        return settings.get("getLastErrorDefaults", {}).get("w", 1), "settings.getLastErrorDefaults"

    source = "the implicit defaultWriteConcern"
    if defaults is None:
        source = f"{source} of direct writes to a shard"

    # With an arbiter, MongoDB falls back to w: 1 if the loss of one member could stop majority writes.
    with_data = [member for member in voters if not member.get("arbiterOnly")]
    has_arbiter = len(with_data) < len(voters)
    if has_arbiter and len(with_data) <= _majority(voters):
        return 1, source
    return "majority", source


def _loss_remedy(hello: Document, voters: list[Document], defaults: Document | None) -> str:
    """Returns how to make a majority acknowledge each write."""
    if hello["maxWireVersion"] < DEFAULTS_SINCE:
        remedy = "set w=majority in the connection string of every client, and in settings.getLastErrorDefaults"
    else:
        is_sharded = defaults is None or "configsvr" in hello
        where = "a mongos" if is_sharded else "the primary"
        command = '{setDefaultRWConcern: 1, defaultWriteConcern: {w: "majority"}}'
        remedy = f"run db.adminCommand({command}) on {where}"

    if any(member.get("arbiterOnly") for member in voters):
        first = "replace the arbiter with a member that holds data, or one lost member stops writes"
        return f"{first}; then {remedy}"
    return remedy


def problem(status: Document, configured_delay: float) -> str:
    """Returns why a member does not replicate, from its reply to replSetGetStatus. Empty if that shows no reason."""
    members = status["members"]
    state = next(member for member in members if member.get("self"))
    if state["stateStr"] != "SECONDARY":
        return _with_info(f"its state is {state['stateStr']}", state)

    primary = next((member for member in members if member["stateStr"] == "PRIMARY"), None)
    if primary is None:
        return "it cannot reach a primary"

    lag = seconds(primary["optimeDate"]) - seconds(state["optimeDate"])
    if configured_delay:
        if lag > configured_delay + DELAY_TOLERANCE:
            return f"it is {lag:.0f} s behind the primary, and its delay is {configured_delay:g} s"
        return ""

    if not (state.get("syncSourceHost") or state.get("syncingTo")):
        return _with_info("it has no sync source", state)
    if lag > 0:
        return f"it is {lag:.0f} s behind the primary"
    return ""


def _with_info(reason: str, member: Document) -> str:
    info = member.get("infoMessage")
    return f"{reason}: {info}" if info else reason


def seconds(date: datetime | str | Document) -> float:
    """Converts a date in a reply to seconds since the epoch.

    PyMongo returns a datetime, mongo a string, and mongosh ``{"$date": …}``.
    """
    if isinstance(date, dict):
        return seconds(date["$date"])
    return (
        (datetime.fromisoformat(date) if isinstance(date, str) else date)
        .replace(tzinfo=UTC)
        .timestamp()
    )
