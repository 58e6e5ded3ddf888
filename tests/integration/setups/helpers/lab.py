"""A local cluster that the tests set up as an administrator and then check as an existing cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.model import Run
from pytest_k8sha.results import load
from pytest_k8sha.results.model import Result
from tests.conftest import kept
from tests.integration.helpers.commands import Home
from tests.third_party import data


@dataclass
class Lab:
    cluster: Cluster
    kubeconfig: Path
    home: Home

    def apply(self, text: str) -> list[dict[str, Any]]:
        """Applies the documents of a YAML text, and returns the objects."""
        return self.cluster.apply([obj for obj in yaml.load_all(text, yaml_io.FastLoader) if obj])

    def install_crds(self, system: str, *kinds: str) -> None:
        """Installs the real CRDs of a system, such as ``keda``: those of ``kinds``, or all."""
        crds = yaml.load_all(data(f"crds/{system}.yaml").read_text(), yaml_io.FastLoader)
        selected = [
            crd for crd in crds if crd and (not kinds or crd["spec"]["names"]["kind"] in kinds)
        ]
        self.cluster.await_kinds(self.cluster.apply(selected))

    def run(self, *arguments: str, options: str = "") -> dict[str, Result]:
        """The results of a read-only `k8sha run`, by check id. ``options`` follow the context: ``,tenants=…``."""
        record = self.home.work / "out" / "record.jsonl"
        record.unlink(missing_ok=True)
        command = [
            "run",
            "--cluster",
            f"x=context:lab{options}",
            "--out",
            record.parent,
            *arguments,
        ]
        done = self.home.run(*command, KUBECONFIG=str(self.kubeconfig))
        assert record.exists(), done.stdout + done.stderr
        return {result.name: result for result in load([record]).results}


@contextmanager
def started_lab(folders: pytest.TempPathFactory, name: str, nodes: int = 3) -> Iterator[Lab]:
    """Starts a cluster whose context has this name. Its simulated nodes are in three zones."""
    base = folders.mktemp(name)
    with kept(base / "kept", f"{name}=local,nodes={nodes}") as local:
        run = Run("r-lab", "test", 2**31)
        cluster = Cluster(local.state, LocalProvider(), run=run, private=folders.mktemp("private"))
        yield Lab(cluster, local.kubeconfig, Home(base / "user"))
