"""Digests of collections. The server computes them, so no document leaves it. The oplog dates them.

A digest is the sum of the hashes of all documents, so their order does not matter. About one document in ``16 **
width`` is also sampled. The hash of its ``_id`` decides that, so an original and its restored copy sample the
same documents.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_restore import Table, sample_width
from pytest_k8sha.extension import Inconclusive, SqlRefused
from pytest_k8sha.systems.mongodb.replica_set import seconds
from pytest_k8sha.systems.mongodb.session import DATABASE, MongoSession

if TYPE_CHECKING:
    from pytest_k8sha.systems.mongodb.transports import Document

INTERNAL = frozenset({"admin", "config", "local", DATABASE})
MAX_RESULTS = 50_000
OPLOG, OPLOG_ENTRIES = "local.oplog.rs", 1_000_000
"""Only this many of the newest entries are read. What they do not mention is older than the oldest of them."""

_AS_TEXT = {"$cond": [{"$isNumber": "$$this.v"}, {"$toString": "$$this.v"}, 0]}
_NUMBERS = {"$map": {"input": {"$objectToArray": "$$ROOT"}, "in": _AS_TEXT}}
"""The server's hash ignores the fraction of a number, so the numbers of the top level are also hashed as text."""


@dataclass(frozen=True)
class Collection:
    """A digest, and the hash of the ``_id`` and of the document for each sampled document."""

    table: Table
    sampled: list[tuple[str, str]]


def _aggregate(
    session: MongoSession, name: str, pipeline: list[Document], timeout: float
) -> list[Document]:
    """Runs a pipeline on ``DATABASE.COLLECTION``, and returns the first batch of results."""
    database, _, collection = name.partition(".")
    command = {
        "aggregate": collection,
        "pipeline": pipeline,
        "cursor": {"batchSize": MAX_RESULTS + 1},
    }
    if name == OPLOG:
        command |= {"hint": {"$natural": -1}}  # newest first
    reply = session.run(
        command | {"allowDiskUse": True, "maxTimeMS": int(timeout * 1000)}, database
    )
    return list(reply["cursor"]["firstBatch"])


def _is_sampled(modulus: object) -> Document:
    return {"$eq": [{"$mod": ["$key", {"$toLong": modulus}]}, 0]}


def read(
    session: MongoSession, only: str, like: Mapping[str, Table], timeout: float
) -> dict[str, Collection]:
    """Returns the collections of the database ``only``, or of all databases, by ``DATABASE.COLLECTION``."""
    listed = session.run({"listDatabases": 1, "nameOnly": True})["databases"]
    databases = [only] if only else sorted({entry["name"] for entry in listed} - INTERNAL)

    collections = {}
    for database in databases:
        for collection in _user_collections(session, database):
            name = f"{database}.{collection}"
            if name in like:  # digests can be compared only if they sample the same documents
                width = like[name].width
            else:
                count = int(session.run({"count": collection}, database)["n"])
                width = sample_width(count)
            collections[name] = _digest(session, name, width, timeout)
    return collections


def _user_collections(session: MongoSession, database: str) -> list[str]:
    command = {"listCollections": 1, "nameOnly": True, "filter": {"type": "collection"}}
    cursor = session.run(command | {"cursor": {"batchSize": MAX_RESULTS}}, database)["cursor"]
    if cursor["id"]:
        raise Inconclusive(f"the database {database} has more than {MAX_RESULTS} collections")

    names = []
    for entry in cursor["firstBatch"]:
        name = entry["name"]
        is_time_series = name.startswith("system.buckets.")
        if is_time_series or not name.startswith("system."):
            names.append(name)
    return names


def _digest(session: MongoSession, name: str, width: int, timeout: float) -> Collection:
    hashes = {
        "key": {"$toHashedIndexKey": "$_id"},
        "hash": {"$toHashedIndexKey": {"d": "$$ROOT", "n": _NUMBERS}},
    }
    sampled = {
        "$cond": [
            _is_sampled(16**width),
            [{"$toString": "$key"}, {"$toString": "$hash"}],
            "$$REMOVE",
        ]
    }
    digest = {"$sum": {"$mod": ["$hash", {"$toLong": 2**31 - 1}]}}
    pipeline: list[Document] = [
        {"$project": hashes},
        {
            "$group": {
                "_id": None,
                "rows": {"$sum": 1},
                "digest": digest,
                "sampled": {"$push": sampled},
            }
        },
        {"$set": {"digest": {"$toString": "$digest"}}},
    ]
    # $group returns no row for an empty collection.
    [row] = _aggregate(session, name, pipeline, timeout) or [
        {"rows": 0, "digest": "0", "sampled": []}
    ]
    sample = tuple(sorted(f"{document}:" for _, document in row["sampled"]))
    return Collection(
        Table(int(row["rows"]), row["digest"], "", sample, width), list(map(tuple, row["sampled"]))
    )


def dated(
    session: MongoSession, collections: Mapping[str, Collection], timeout: float
) -> dict[str, Table]:
    """Returns the digests with the time of the last write to each collection and sampled document. Returns them without
    times if the server has no oplog, or the user may not read it."""
    tables = {name: entry.table for name, entry in collections.items()}
    recent: list[Document] = [{"$limit": OPLOG_ENTRIES}]
    try:
        writes = _aggregate(session, OPLOG, recent + _last_writes(tables), timeout)
        oldest = _aggregate(
            session, OPLOG, [*recent, {"$group": {"_id": None, "time": {"$min": "$wall"}}}], timeout
        )
    except SqlRefused:
        return tables

    if not oldest:
        return tables

    # Writes before this time are unknown: the oplog that was read starts here, or the result was cut off here.
    horizon = max(seconds(entry["time"]) for entry in (oldest + writes[MAX_RESULTS - 1 :]))
    times: dict[int, dict[str, float]] = defaultdict(dict)
    for write in writes:
        times[int(write["_id"]["table"])][write["_id"]["key"]] = seconds(write["time"])

    for number, (name, entry) in enumerate(collections.items()):
        created = max(horizon, times[number].get("collection", 0))
        row_times = tuple(
            (document, max(created, times[number].get(key, 0))) for key, document in entry.sampled
        )
        modified = max([created, *times[number].values()])
        tables[name] = replace(entry.table, created=created, modified=modified, row_times=row_times)
    return tables


def _last_writes(tables: Mapping[str, Table]) -> list[Document]:
    """Returns the pipeline for the time of the last write, newest first, by the index of the table and by key: the hash
    of a sampled ``_id``, ``other``, or ``collection`` for its creation or renaming."""
    is_command = {"$eq": ["$op.op", "c"]}
    modulus = {"$arrayElemAt": [[16**t.width for t in tables.values()], "$table"]}
    created = {"$concat": [{"$arrayElemAt": [{"$split": ["$op.ns", "."]}, 0]}, ".", "$op.o.create"]}
    name = {"$cond": [is_command, {"$ifNull": ["$op.o.to", created]}, "$op.ns"]}
    key = {
        "$cond": [
            is_command,
            "collection",
            {"$cond": [_is_sampled(modulus), {"$toString": "$key"}, "other"]},
        ]
    }
    # The oplog has one entry for the writes of a transaction. "c" marks a command, and "n" an entry without a write.
    in_transaction = {"$and": [{"$eq": ["$op", "c"]}, {"$isArray": "$o.applyOps"}]}
    return [
        {"$match": {"op": {"$ne": "n"}}},
        {"$project": {"wall": 1, "op": {"$cond": [in_transaction, "$o.applyOps", ["$$ROOT"]]}}},
        {"$unwind": "$op"},
        {"$set": {"table": {"$indexOfArray": [{"$literal": list(tables)}, name]}}},
        {"$match": {"table": {"$gte": 0}}},
        {"$set": {"key": {"$toHashedIndexKey": {"$ifNull": ["$op.o2._id", "$op.o._id"]}}}},
        {"$group": {"_id": {"table": "$table", "key": key}, "time": {"$max": "$wall"}}},
        {"$sort": {"time": -1}},
        {"$limit": MAX_RESULTS},
    ]
