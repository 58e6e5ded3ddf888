"""The start timeout and the capabilities of a local cluster."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.providers.base import Request
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.local.startup import Startup
from pytest_k8sha.core import clock
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings


def test_the_time_to_start_does_not_count_the_building_of_programs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On a new machine the programs are built for many minutes first, which is longer than any cluster may start."""
    place = tmp_path / "east"
    place.mkdir()
    got, began = [], []
    monkeypatch.setattr(Finder, "all", lambda *_: got.append(clock.now()))
    monkeypatch.setattr(Startup, "run", lambda startup: began.append(startup.deadline.started))
    provider = LocalProvider(Settings(cache=tmp_path / "cache", state=tmp_path / "state"))
    journal = Journal(tmp_path / "journal", run="test", label="test")

    provider.create(Request("east", None, provider.options(), place, journal, lambda _: None, None))

    journal.close(clean=True)
    assert began[0] >= got[0]


@pytest.mark.parametrize(
    ("quota", "is_small"), [(32 * 2**20, True), (8 * 2**30, False), (0, False)]
)
def test_only_a_small_quota_is_a_capability(quota: int, is_small: bool, tmp_path: Path) -> None:
    """With 0, etcd uses its default of 2 GiB."""
    provider = LocalProvider(Settings(cache=tmp_path / "cache", state=tmp_path / "state"))
    state: Any = SimpleNamespace(options={"etcd_args": [f"quota-backend-bytes={quota}"]})

    assert ("etcd:small" in provider.capabilities(state)) == is_small
