"""Turns: a test that disrupts a cluster is alone there, and is not kept waiting for ever."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Impact
from pytest_k8sha.plugin.item_state import CASE, Case, Needs
from pytest_k8sha.plugin.parallel.cluster_locks import ClusterLocks, turn


def test_several_may_look_at_the_same_time(tmp_path: Path) -> None:
    """Two that do not disrupt hold their turns together."""
    together = threading.Barrier(2, timeout=10)

    def look() -> bool:
        with turn(tmp_path / "east", alone=False):
            together.wait()
        return True

    with ThreadPoolExecutor(2) as pool:
        assert [future.result() for future in [pool.submit(look), pool.submit(look)]] == [
            True,
            True,
        ]


def test_a_disrupting_test_runs_alone(tmp_path: Path) -> None:
    """No other test is inside while it runs, and it runs although others keep coming."""
    inside: list[str] = []
    seen: list[list[str]] = []
    lock = threading.Lock()

    def take(name: str, *, alone: bool) -> None:
        with turn(tmp_path / "east", alone=alone):
            with lock:
                inside.append(name)
                if alone:
                    seen.append(list(inside))
            clock.pause(0.01)
            with lock:
                if alone:
                    seen.append(list(inside))
                inside.remove(name)

    with ThreadPoolExecutor(4) as pool:
        futures = [pool.submit(take, f"t{n}", alone=n % 5 == 4) for n in range(20)]
        for future in futures:
            future.result(timeout=60)
    assert len(seen) == 8
    assert all(len(names) == 1 for names in seen)


def test_clusters_do_not_wait_for_each_other(tmp_path: Path) -> None:
    """A disruption of one cluster leaves the other to its own tests."""
    with turn(tmp_path / "east", alone=True), turn(tmp_path / "west", alone=True):
        pass


@pytest.mark.parametrize(
    ("fixtures", "taken"), [(["cluster"], ["east"]), (["cluster", "fleet"], ["east", "west"])]
)
def test_a_test_of_the_whole_fleet_has_a_turn_on_each_cluster(
    fixtures: list[str], taken: list[str], tmp_path: Path
) -> None:
    """A test of one cluster that restores into another one is not disturbed there."""
    item: Any = SimpleNamespace(
        stash=pytest.Stash(), fixturenames=fixtures, get_closest_marker={}.get
    )
    needs = Needs(Impact.OBSERVE)
    item.stash[CASE] = Case(
        item, needs, spec=None, cluster="east", everywhere=False, overlooks=False, judged=True
    )
    session: Any = SimpleNamespace(
        dry=False, names=["east", "west"], folder=SimpleNamespace(path=tmp_path)
    )
    session.spec = SimpleNamespace(clusters={})
    running = ClusterLocks(session).pytest_runtest_protocol(item)
    next(running)
    assert sorted(path.stem for path in tmp_path.glob("*.lock")) == [
        f"turn-{name}" for name in taken
    ]
    running.close()
