"""A step of a chart must keep the records of its database. The database is in memory."""

from __future__ import annotations

import threading

import pytest

from pytest_k8sha.charts.real_pods import data, databases
from tests.unit.experiments.databases.fakes import World, primary, replica


@pytest.mark.parametrize("is_emptied", [False, True], ids=["kept", "new data directory"])
def test_a_database_that_lacks_its_table_has_lost_its_data(monkeypatch, tmp_path, is_emptied):
    monkeypatch.setattr(databases.ReleaseDatabase, "_require_persistence", lambda *_: None)
    world = World(monkeypatch)
    world.pod("orders-0", primary())
    tracker = data.DataTracker(world.cluster, "shop", tmp_path)
    tracker.write()
    tracker.write()

    if is_emptied:
        world.servers["orders-0"].tables.clear()
    [result] = tracker.read()

    assert result.has_survived is not is_emptied
    assert bool(result.loss) is is_emptied


def test_a_write_waits_for_an_election(monkeypatch, tmp_path):
    monkeypatch.setattr(databases.ReleaseDatabase, "_require_persistence", lambda *_: None)
    world = World(monkeypatch)
    world.pod("orders-0", primary())
    tracker = data.DataTracker(world.cluster, "shop", tmp_path)
    tracker.write()

    server = world.servers["orders-0"]
    server.status = replica().status
    threading.Timer(1.0, setattr, [server, "status", primary().status]).start()
    tracker.write()

    [result] = tracker.read()
    assert result.has_survived
