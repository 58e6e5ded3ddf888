"""How a MongoDB session interprets the replies of a server."""

from __future__ import annotations

from datetime import datetime
from types import SimpleNamespace

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.databases import discovery
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.systems.mongodb import replica_set, session
from pytest_k8sha.systems.mongodb.dumps import DATABASE_ENGINES

HELLO = {
    "ok": 1,
    "setName": "rs0",
    "me": "0",
    "hosts": ["0", "1"],
    "ismaster": True,
    "maxWireVersion": 25,
}
MAJORITY, ONE = ({"defaultWriteConcern": {"w": w}} for w in ("majority", 1.0))
ARBITER = {"arbiterOnly": True, "priority": 0}


@pytest.fixture
def replying(monkeypatch):
    """Returns a session whose server has one reply for each command name."""

    def connect(**replies):
        replies.setdefault("isMaster", HELLO)
        transport = SimpleNamespace(
            run=lambda _, command: replies[next(iter(command))], close=lambda: None
        )
        monkeypatch.setattr(session, "open_transport", lambda *_: transport)
        return session.MongoSession("pod shop/orders-0", 1.0)

    return connect


@pytest.mark.parametrize(
    ("reply", "error"),
    [
        ({"ok": 0, "code": 10107, "errmsg": "not primary"}, SqlRefused),
        ({"ok": 1, "writeErrors": [{"code": 10107, "errmsg": "not primary"}]}, SqlRefused),
        ({"ok": 0, "code": 13, "errmsg": "requires authentication"}, SqlRefused),
        ({"ok": 0, "code": 189, "errmsg": "stepped down"}, Inconclusive),
        ({"ok": 0, "code": 11602, "errmsg": "interrupted"}, Inconclusive),
        ({"ok": 0, "errmsg": "network error"}, Inconclusive),
        (
            {"ok": 1, "n": 1, "writeConcernError": {"code": 10107, "errmsg": "not primary"}},
            Inconclusive,
        ),
    ],
)
def test_a_write_is_refused_only_if_it_was_certainly_not_applied(replying, reply, error):
    with pytest.raises(error):
        replying(insert=reply).write("k8sha_a", 1, b"")


def test_terms_sort_by_their_number(replying):
    ninth, tenth = (
        replying(insert={"ok": 1, "opTime": {"t": t}}).write("k8sha_a", 1, b"") for t in (9, 10.0)
    )
    assert ninth < tenth


def test_a_refusal_does_not_quote_the_command(replying):
    reply = {
        "ok": 0,
        "code": 13,
        "errmsg": 'not authorized on k8sha to execute command { lsid: "private" }',
    }
    with pytest.raises(SqlRefused, match=r"not authorized on k8sha; remedy: set `user`"):
        replying(create=reply).create("k8sha_a")


@pytest.mark.parametrize("hello", [{"arbiterOnly": True}, {"msg": "isdbgrid"}])
def test_an_arbiter_and_mongos_hold_no_data(replying, hello):
    assert not replying(isMaster=HELLO | hello).status().holds_data


def test_replica_sets_are_distinguished_by_their_members():
    assert replica_set.identifiers(HELLO) & replica_set.identifiers(HELLO | {"hosts": ["1"]})
    assert not replica_set.identifiers(HELLO) & replica_set.identifiers(HELLO | {"hosts": ["2"]})
    assert not replica_set.identifiers(HELLO | {"hosts": ["localhost:27017"]})


@pytest.mark.parametrize(
    ("members", "defaults", "wire", "synchronous", "failover", "remedy"),
    [
        ([{}, {}, {}], MAJORITY, 25, True, True, ""),
        ([{}, {}, {}], ONE, 25, False, True, '{w: "majority"}}) on the primary'),
        ([{}, {}], MAJORITY, 25, True, False, ""),
        ([{}, {"priority": 0}, {"priority": 0}], MAJORITY, 25, True, False, ""),
        ([{}, {}, {"votes": 0, "priority": 0}], MAJORITY, 25, True, False, ""),
        ([{}, {}, ARBITER], {}, 25, False, True, "replace the arbiter"),
        ([{}, {}, {}, {}, ARBITER], None, 25, True, True, ""),
        ([{}, {}, {}], {}, 9, False, True, "setDefaultRWConcern"),
        ([{}, {}, {}], None, 8, False, True, "connection string"),
    ],
)
def test_the_configuration_decides_durability_and_failover(
    members, defaults, wire, synchronous, failover, remedy
):
    config = {"members": [{"host": str(number), **member} for number, member in enumerate(members)]}
    replication = replica_set.replication(HELLO | {"maxWireVersion": wire}, config, defaults)
    assert (replication.synchronous, replication.failover, replication.detection) == (
        synchronous,
        failover,
        10,
    )
    assert remedy in replication.loss_remedy
    assert bool(remedy) == bool(replication.loss_remedy)


@pytest.mark.parametrize(
    ("own", "delay", "problem"),
    [
        ({}, 0, "it is 600 s behind the primary"),
        ({}, 600, ""),
        ({}, 60, "it is 600 s behind the primary, and its delay is 60 s"),
        ({"syncSourceHost": "", "infoMessage": "too stale"}, 0, "it has no sync source: too stale"),
        ({"stateStr": "RECOVERING"}, 600, "its state is RECOVERING"),
    ],
)
def test_why_a_member_does_not_replicate(own, delay, problem):
    primary = {"stateStr": "PRIMARY", "optimeDate": datetime.fromisoformat("2026-01-01T00:10:00")}
    member = {"self": True, "stateStr": "SECONDARY", "syncSourceHost": "0", **own}
    member["optimeDate"] = {"$date": "2026-01-01T00:00:00Z"}
    assert replica_set.problem({"members": [primary, member]}, delay) == problem


def test_a_stateful_set_with_the_official_image_and_a_sidecar_is_a_candidate():
    """The shape of the handbook's StatefulSet. The server's container is examined first."""
    sidecar = {"name": "mongodb-sidecar", "image": "example/mongo-k8s-sidecar"}
    server = {"name": "mongodb", "image": "mongo:6.0", "command": ["mongod", "--replSet", "rs0"]}
    [engine] = DATABASE_ENGINES
    assert discovery._candidates(engine, {"spec": {"containers": [sidecar, server]}}, None) == [
        server,
        sidecar,
    ]
    assert [discovery.has_server_image(engine, container) for container in (server, sidecar)] == [
        True,
        False,
    ]
