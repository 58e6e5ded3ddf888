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
    """The name alone does not identify a replica set, since most are called rs0."""
    hosts = [host for key in ("hosts", "passives") for host in hello.get(key, [])]
    return frozenset(
        f"{hello['setName']}/{host}" for host in hosts if not host.startswith(("localhost", "127."))
    )


def delay(hello: Document) -> float:
    """Returns the seconds by which the member is configured to lag."""
    return float(hello.get("secondaryDelaySecs") or hello.get("slaveDelay") or 0)


def replication(hello: Document, config: Document, defaults: Document | None) -> Replication:
    """``defaults`` is the reply of getDefaultRWConcern, or None for a server that does not have that command."""
    members = config["members"]
    settings = config.get("settings", {})
    voters = [member for member in members if member.get("votes", 1)]
    arbiters = sum(bool(member.get("arbiterOnly")) for member in voters)
    peers = [member for member in voters if member["host"] != hello["me"]]
    majority = len(voters) // 2 + 1
    has_candidate = any(
        member.get("priority", 1) and not member.get("arbiterOnly") for member in peers
    )
    can_fail_over = has_candidate and len(peers) >= majority

    concern = (defaults or {}).get("defaultWriteConcern")
    if concern:
        w = concern.get("w", 1)
        source = "defaultWriteConcern"
    elif hello["maxWireVersion"] >= IMPLICIT_MAJORITY_SINCE:
        w = 1 if arbiters and len(voters) - arbiters <= majority else "majority"
        source = "the implicit defaultWriteConcern" + (
            " of direct writes to a shard" if defaults is None else ""
        )
    else:
        w = settings.get("getLastErrorDefaults", {}).get("w", 1)
        source = "settings.getLastErrorDefaults"

    synchronous = len(members) > 1 and (isinstance(w, str) or w > 1)

    if hello["maxWireVersion"] < DEFAULTS_SINCE:
        loss_remedy = "set w=majority in the connection string of every client, and in settings.getLastErrorDefaults"
    else:
        where = "the primary" if defaults is not None and "configsvr" not in hello else "a mongos"
        command = '{setDefaultRWConcern: 1, defaultWriteConcern: {w: "majority"}}'
        loss_remedy = f"run db.adminCommand({command}) on {where}"

    if arbiters:
        first = "replace the arbiter with a member that holds data, or one lost member stops writes"
        loss_remedy = f"{first}; then {loss_remedy}"

    mode = "synchronous replication" if synchronous else "asynchronous replication"
    level = (defaults or {}).get("defaultReadConcern", {}).get("level")
    timeout = int(settings.get("electionTimeoutMillis", 10_000))
    return Replication(
        mode if len(members) > 1 else "a replica set of one member",
        f"{source} is w: {w if isinstance(w, str) else int(w)}, electionTimeoutMillis is {timeout}",
        synchronous=synchronous,
        failover=can_fail_over,
        detection=timeout / 1000,
        prevents=frozenset({"value-vanished"} if level == "majority" else ()),
        outage_remedy=(
            "keep a majority of the voting members available and holding data, and lower "
            f"settings.electionTimeoutMillis (now {timeout}) with rs.reconfig()"
            if can_fail_over
            else "run three voting members on different nodes, at least two of them with a priority above 0"
        ),
        loss_remedy="" if w == "majority" else loss_remedy,
    )


def problem(status: Document, configured_delay: float) -> str:
    """Returns why a member does not replicate, from its reply to replSetGetStatus. Empty if that shows no reason."""
    state = next(member for member in status["members"] if member.get("self"))
    if state["stateStr"] != "SECONDARY":
        return ": ".join(
            filter(None, [f"its state is {state['stateStr']}", state.get("infoMessage")])
        )

    primary = next(
        (member for member in status["members"] if member["stateStr"] == "PRIMARY"), None
    )
    if primary is None:
        return "it cannot reach a primary"

    lag = seconds(primary["optimeDate"]) - seconds(state["optimeDate"])
    if configured_delay:
        is_late = lag > configured_delay + DELAY_TOLERANCE
        if not is_late:
            return ""
        return f"it is {lag:.0f} s behind the primary, and its delay is {configured_delay:g} s"
    if not (state.get("syncSourceHost") or state.get("syncingTo")):
        return ": ".join(filter(None, ["it has no sync source", state.get("infoMessage")]))
    if lag > 0:
        return f"it is {lag:.0f} s behind the primary"
    return ""


def seconds(date: datetime | str | Document) -> float:
    """PyMongo returns a datetime, mongo a string, and mongosh ``{"$date": …}``."""
    if isinstance(date, dict):
        return seconds(date["$date"])
    return (
        (datetime.fromisoformat(date) if isinstance(date, str) else date)
        .replace(tzinfo=UTC)
        .timestamp()
    )
