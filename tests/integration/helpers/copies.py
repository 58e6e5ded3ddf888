"""Opens the copy of a cluster, and searches its files for secrets."""

from __future__ import annotations

import base64
from functools import partial
from pathlib import Path

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.wait import eventually

wait = partial(eventually, timeout=180)
CANARIES = (b"CANARY", base64.b64encode(b"CANARY"))
SPEC = {"containers": [{"name": "app", "image": "app:1"}]}


def opened(state):
    run, private = Run("r-twin", "test", 2**31), Path(state.place) / "config"
    return Cluster(state, Registry().get(state.provider), run=run, private=private)


def leaks(folder):
    files = (path for path in Path(folder).rglob("*") if path.is_file() and path.suffix != ".tmp")
    return [path for path in files if any(canary in path.read_bytes() for canary in CANARIES)]
