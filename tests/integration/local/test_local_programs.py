"""Real programs that come from a server of downloads, and the cluster that they make."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from pytest_k8sha.clusters.providers.local.commands import PROGRAMS
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings
from tests.beside import served
from tests.integration.helpers.local_clusters import client_of, is_ready, make
from tests.mirror import Files, publish_all


@pytest.mark.skipif(
    not sys.platform.startswith("linux"), reason="the servers are published for Linux alone"
)
def test_from_an_empty_cache_to_a_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """On a machine with nothing but a mirror, each program is downloaded, and the cluster that they make has a node."""
    programs = Finder(Settings.from_environment(), DEFAULT_KUBERNETES, progress=print).all()
    monkeypatch.setenv("PATH", str(tmp_path))
    with served(Files()) as mirror:
        publish_all(mirror, {name: found.path.read_bytes() for name, found in programs.items()})
        settings = Settings(cache=tmp_path / "cache", state=tmp_path / "state", mirror=mirror.url)
        provider = LocalProvider(settings)
        made = make(provider, tmp_path, "fresh", ProcessId.own(), nodes=1)
    try:
        assert {
            name: source for name, (_, source) in made.state.details["programs"].items()
        } == dict.fromkeys(PROGRAMS, "mirror")
        assert [is_ready(node) for node in client_of(made).get("/api/v1/nodes")["items"]] == [True]
    finally:
        provider.delete(made.state)
