"""The history of a store: stores of earlier releases, and the page of a nightly run."""

from __future__ import annotations

import json
import threading
from pathlib import Path
from typing import TYPE_CHECKING

from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.nightly import stored_history as history
from pytest_k8sha.nightly.baseline import Baseline, ClusterBaseline
from pytest_k8sha.results.store import FolderStore
from tests.unit.compat.upgrade import unpack
from tests.unit.history_sample import BUDGET, WEB, checks, finding, night, result, write

if TYPE_CHECKING:
    import pytest


def fill(root: Path, nights: int = 3) -> None:
    for day in range(nights):
        night(root, day, checks({BUDGET: [WEB]}))
    Baseline(
        nights=[f"n{day}" for day in range(nights)], clusters={"prod": ClusterBaseline()}
    ).save(FolderStore(root))


def test_trials_in_the_store_fill_the_table(tmp_path: Path) -> None:
    fill(tmp_path)
    write(
        tmp_path / "trials" / "a" / "record.jsonl",
        4,
        [result("AVL-SRV-003", finding(WEB), impact="disrupt")],
    )
    history.write_page(FolderStore(tmp_path))
    assert "1 proved" in (tmp_path / "history.html").read_text()


def test_a_large_store_is_cut_to_its_newest_nights(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fill(tmp_path, 5)
    monkeypatch.setattr(history, "SIZE_LIMIT", 1)
    history.write_page(FolderStore(tmp_path))
    page = (tmp_path / "history.html").read_text()
    assert all(
        text in page
        for text in ("2 nights with data, 2026-03-04 to 2026-03-05", "omits 3 older nights")
    )


def test_a_store_that_fails_or_hangs_gives_only_a_warning(tmp_path: Path) -> None:
    fill(tmp_path)
    store, release = FolderStore(tmp_path), threading.Event()

    def refuse(*_: object) -> None:
        raise EnvironmentFailure("access denied")

    store.put = refuse
    assert "was not updated: access denied" in history.write_page(store)
    store.get = lambda _: (release.wait(30), None)[1]
    try:
        assert "was not updated: it took more than 0.1 s" in history.write_page(store, limit=0.1)
    finally:
        release.set()


def test_a_store_of_an_earlier_release_is_continued(tmp_path: Path) -> None:
    """The cluster did not change between the releases, so nothing is fixed. The later one has one more rule, which
    adds a finding to the problem of a webhook."""
    unpack("baseline.json", tmp_path)
    for name, record in {
        "first": "record-04b5516.jsonl",
        "second": "record-with-codes.jsonl",
    }.items():
        (folder := tmp_path / "nights" / name).mkdir(parents=True)
        unpack(record, folder).rename(folder / "record-prod.jsonl")
    done = CliRunner().invoke(app, ["history", str(tmp_path), "--json", f"--out={tmp_path}"])
    data = json.loads(done.stdout)
    nights = [item for item in data["nights"] if item["name"]]
    assert [(item["name"], item["new"], item["fixed"]) for item in nights] == [
        ("first", 0, 0),
        ("second", 0, 0),
    ]
    assert nights[1]["open"] == nights[0]["open"] > 10
    assert (
        [case["state"] for case in data["open"] if case["state"] != "open"],
        data["closed"],
    ) == (
        ["worse"],
        [],
    )
