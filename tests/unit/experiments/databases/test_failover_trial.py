"""A database trial keeps its fault until the writes have recovered, by the rule that traffic has."""

from __future__ import annotations

from contextlib import closing

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases import failover_trial, faults
from pytest_k8sha.experiments.databases.clients import EndpointClient
from pytest_k8sha.experiments.databases.concurrent_writes import ConcurrentWrites
from pytest_k8sha.experiments.databases.engine import Endpoint
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from tests.unit.experiments.databases.fakes import World, primary, replica

SERVICE = Endpoint.of_service("orders-rw", "shop", 7000, is_proxy=False)


@pytest.mark.parametrize(("fails_again", "down"), [(False, []), (True, [SERVICE.name])])
def test_one_write_through_an_endpoint_is_no_recovery(monkeypatch, tmp_path, fails_again, down):
    monkeypatch.setattr(failover_trial, "ENDPOINT_GRACE", 4.0)
    monkeypatch.setattr(failover_trial, "TIMEOUT", 1.0)
    world = World(monkeypatch)
    world.pod("orders-0", primary())
    [database] = world.discover()
    world.servers["proxy"] = primary()
    database.session("orders-0").create("t")
    database.client_sessions = lambda *_: [database.session("proxy")]

    with (
        ConcurrentWrites(database, tmp_path) as writes,
        closing(Ledger.open(tmp_path / "t")) as ledger,
    ):
        client = EndpointClient(database, SERVICE, "orders-0", "t", ledger)
        client.connect("orders-0")
        writes.clients.append(client)
        [resumed, *_] = eventually(writes.taken)
        case = failover_trial.Case(database, writes, faults.KILL, guarded=False, resumed=resumed)

        with client:
            client.await_history(1, since=resumed.settled)
            if fails_again:
                world.servers["proxy"].status = replica().status
            failover_trial._await_recovery(case, clock.now())

    writes.drop_tables()
    assert case.endpoints_down == down
