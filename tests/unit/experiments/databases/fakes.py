"""A cluster and a database product in memory, for the tests of discovery and of the checks without a fault."""

from __future__ import annotations

from dataclasses import dataclass, field
from types import SimpleNamespace

from pytest_k8sha.experiments.databases import discovery, operators
from pytest_k8sha.experiments.databases.engine import Engine, Replication, Status
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.experiments.writes.data_loss.writes import Record


@dataclass
class Member:
    """A server. Without a ``status`` it refuses the login."""

    status: Status | None
    replicates: bool = True
    accepts_writes: bool = False
    tables: dict = field(default_factory=dict)


class World:
    """The objects of the namespace ``shop``, and the servers in its pods."""

    def __init__(self, monkeypatch):
        self.objects, self.servers, self.processes, self.logins = {}, {}, {}, []
        self.replication = Replication("asynchronous replication", "sync=off", synchronous=False)
        self.engine = Engine(
            "Toy", frozenset({"toyd"}), "toy", "toy", 7000, self._connect, managers="promoter"
        )
        self.cluster = SimpleNamespace(
            name="east", resource=self._resource, guard=SimpleNamespace(journal=None), journal=None
        )
        monkeypatch.setattr(discovery, "DATABASE_ENGINES", [self.engine])
        monkeypatch.setattr(operators, "registered", lambda *_: [])
        monkeypatch.setattr(discovery, "_processes", lambda server: self.processes[server.pod])

    def add(self, kind, name, **fields):
        item = {
            **fields,
            "metadata": {"name": name, "namespace": "shop", **fields.get("metadata", {})},
        }
        self.objects.setdefault(kind, []).append(item)
        return item

    def pod(
        self,
        name,
        member=None,
        *,
        owner="StatefulSet",
        image="toy:1",
        processes=("toyd",),
        labels=None,
    ):
        reference = {
            "apiVersion": "apps/v1",
            "kind": owner,
            "name": name.rpartition("-")[0],
            "controller": True,
        }
        self.servers[name], self.processes[name] = member, frozenset(processes)
        return self.add(
            "Pod",
            name,
            metadata={
                "ownerReferences": [reference],
                "labels": {"app": reference["name"], **(labels or {})},
            },
            spec={"containers": [{"name": "main", "image": image}]},
            status={
                "phase": "Running",
                "podIPs": [{"ip": f"10.244.0.{len(self.servers)}"}],
                "conditions": [{"type": "Ready", "status": "True"}],
            },
        )

    def discover(self, *named):
        return operators.discover(self.cluster, ["shop"], named)

    def _resource(self, _, kind):
        def find(name, _namespace=""):
            return next(
                (item for item in self.objects.get(kind, []) if item["metadata"]["name"] == name),
                None,
            )

        return SimpleNamespace(
            list=lambda *_, **__: self.objects.get(kind, []), find=find, get=find
        )

    def _connect(self, server, _timeout):
        self.logins.append(server.login)
        return _Session(self, self.servers[server.pod])


@dataclass
class _Session:
    world: World
    member: Member | None

    def status(self):
        if self.member is None or self.member.status is None:
            raise SqlRefused("wrong password")
        return self.member.status

    def replication(self):
        return self.world.replication

    def _copies(self):
        return [m for m in self.world.servers.values() if m and (m is self.member or m.replicates)]

    def create(self, table):
        for member in self._copies():
            member.tables[table] = []

    def drop(self, table):
        for member in self._copies():
            member.tables.pop(table, None)

    def write(self, table, seq, payload):
        if not (self.status().primary or self.member.accepts_writes):
            raise SqlRefused("read-only")
        for member in self._copies():
            member.tables[table].append(Record(seq, payload))
        return ""

    def read(self, table):
        self.status()
        if table not in self.member.tables:
            raise SqlRefused("no such table")
        return self.member.tables[table]

    def replication_problem(self):
        self.status()
        return "replication is stopped"

    def close(self):
        pass


def primary(*identifiers, **fields):
    return Member(Status(primary=True, identifiers=frozenset(identifiers), **fields))


def replica(*identifiers, **fields):
    return Member(Status(primary=False, identifiers=frozenset(identifiers), **fields))
