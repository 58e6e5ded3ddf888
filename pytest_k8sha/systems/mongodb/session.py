"""A session with one MongoDB server."""

from __future__ import annotations

from pytest_k8sha.core import clock
from pytest_k8sha.experiments.databases.client_session import RECONNECT_DELAY
from pytest_k8sha.extension import Inconclusive, Record, Replication, Server, SqlRefused, Status
from pytest_k8sha.systems.mongodb import replica_set
from pytest_k8sha.systems.mongodb.transports import Document, Transport, open_transport

DATABASE = "k8sha"
"""Holds the test collections. It disappears with the last of them."""

SHARD_ROLES = "directShardOperations, clusterMonitor and readWriteAnyDatabase"

PAGE = 10_000
"""Records in one reply."""

UNAUTHORIZED = 13
NAMESPACE_NOT_FOUND = 26
NOT_WRITABLE_PRIMARY = 10107

REFUSALS = frozenset({UNAUTHORIZED, NOT_WRITABLE_PRIMARY})
"""The errors that precede a write. Others, such as PrimarySteppedDown, may follow it."""


class MongoSession:
    """Implements `pytest_k8sha.experiments.databases.engine.Session`."""

    def __init__(self, server: Server, timeout: float) -> None:
        self._server = server
        self._timeout = timeout
        self._transport: Transport | None = None
        self._reconnect_at = clock.Deadline(0.0)
        self._failure = ""
        self._name = ""

    def run(
        self, command: Document, database: str = "admin", *, tolerate: int | None = None
    ) -> Document:
        """Returns the reply of a command that succeeded, or failed with the code ``tolerate``.

        Raises `SqlRefused` if the command certainly had no effect, and `Inconclusive` if it may have had one.
        """
        reply = self._open().run(database, command)
        # A failed write still has ok: 1, with its error under writeErrors.
        error = next(iter(reply.get("writeErrors") or []), None) if reply.get("ok") else reply
        concern = reply.get("writeConcernError")
        if concern:
            raise Inconclusive(f"{self._server} did not confirm a write: {concern.get('errmsg')}")
        if error is None or (tolerate is not None and error.get("code") == tolerate):
            return reply

        problem = f"{self._server}: {error.get('errmsg')}"
        if error.get("code") != UNAUTHORIZED:
            raise SqlRefused(problem) if error.get("code") in REFUSALS else Inconclusive(problem)

        self.close()  # a new replica may not have had the user yet
        remedy = "set `user`, and `password_env` or `password_file`, under `databases` in the restore plan"
        if reply.get("rejected"):
            problem = f"{self._server} rejected the password of the user {reply['rejected']}"
        elif "directly to a shard" in problem:
            problem = f"{self._server}: the trials write to each member of a shard, and the user may not do that"
            remedy = f"create a user on each shard with the roles {SHARD_ROLES}; then {remedy}"

        raise SqlRefused(problem.partition(" to execute command")[0], remedy=remedy)

    @property
    def _database(self) -> str:
        """Returns the database of the test collections. A config server allows no database of a user."""
        try:
            self._name = self._name or (
                "admin" if "configsvr" in self.run({"isMaster": 1}) else DATABASE
            )
        except Inconclusive as error:
            # The command that needs the name was not sent.
            raise SqlRefused(error.problem) from error
        return self._name

    def _open(self) -> Transport:
        if self._transport is None:
            if not self._reconnect_at.passed:
                raise SqlRefused(self._failure)
            try:
                self._transport = open_transport(self._server, self._timeout)
            except SqlRefused as error:
                self._reconnect_at, self._failure = clock.Deadline(RECONNECT_DELAY), str(error)
                raise
        return self._transport

    def status(self) -> Status:
        hello = self.run({"isMaster": 1})
        # A mongos identifies itself as "isdbgrid".
        if hello.get("arbiterOnly") or hello.get("msg") == "isdbgrid":
            return Status(primary=False, holds_data=False)
        return Status(
            primary=bool(hello.get("ismaster")),
            identifiers=replica_set.identifiers(hello),
            shard=hello.get("setName", "") if self._cluster_role() else "",
            delayed=bool(replica_set.delay(hello)),
        )

    def _cluster_role(self) -> str:
        """Returns ``shardsvr``, ``configsvr``, or an empty string outside of a sharded cluster."""
        options = self.run({"getCmdLineOpts": 1}, tolerate=UNAUTHORIZED).get("parsed", {})
        return str(options.get("sharding", {}).get("clusterRole", ""))

    def replication(self) -> Replication:
        hello = self.run({"isMaster": 1})
        if "setName" not in hello:
            return replica_set.STANDALONE

        config = self.run({"replSetGetConfig": 1})["config"]
        has_defaults = (
            hello["maxWireVersion"] >= replica_set.DEFAULTS_SINCE
            and self._cluster_role() != "shardsvr"
        )
        defaults = self.run({"getDefaultRWConcern": 1}) if has_defaults else None
        return replica_set.replication(hello, config, defaults)

    def create(self, table: str) -> None:
        self.run({"create": table, "writeConcern": {"w": 1}}, self._database)

    def drop(self, table: str) -> None:
        self.run(
            {"drop": table, "writeConcern": {"w": 1}}, self._database, tolerate=NAMESPACE_NOT_FOUND
        )

    def write(self, table: str, seq: int, payload: bytes) -> str:
        """Inserts one document. Returns the election term of the write, or "" outside a replica set."""
        reply = self.run(
            {"insert": table, "documents": [{"_id": seq, "payload": payload.hex()}]}, self._database
        )
        if "opTime" not in reply:
            return ""
        return f"{int(reply['opTime']['t']):010d}"

    def read(self, table: str) -> list[Record]:
        records: list[Record] = []
        query = {
            "find": table,
            "sort": {"_id": 1},
            "limit": PAGE,
            "batchSize": PAGE,
            "singleBatch": True,
        }
        while True:
            after = {"_id": {"$gt": records[-1].seq}} if records else {}
            reply = self.run(
                query | {"filter": after, "readConcern": {"level": "local"}}, self._database
            )
            page = reply["cursor"]["firstBatch"]
            if not page:
                return records

            records += [
                Record(int(document["_id"]), bytes.fromhex(document["payload"]))
                for document in page
            ]

    def numbers(self, table: str) -> list[int]:
        return [
            int(value)
            for value in self.run({"distinct": table, "key": "_id"}, self._database)["values"]
        ]

    def replication_problem(self) -> str:
        hello = self.run({"isMaster": 1})
        if "setName" not in hello:
            return replica_set.NOT_A_MEMBER
        if self.run({"currentOp": 1, "op": "none", "opid": 0}, tolerate=UNAUTHORIZED).get(
            "fsyncLock"
        ):
            return replica_set.LOCKED

        return replica_set.problem(self.run({"replSetGetStatus": 1}), replica_set.delay(hello))

    def close(self) -> None:
        if self._transport is not None:
            self._transport.close()
            self._transport = None
