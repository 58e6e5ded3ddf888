"""A project with the example shop, on a machine that keeps the kind cluster ``dev``."""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from tests.kind.kind_clusters import ROOT, Images

BASE = "localhost/k8sha/busybox:1"
PYTHON = "localhost/k8sha/python:3"
DEBIAN_PYTHON = b"""FROM rig/bookworm:latest
RUN apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends python3-venv && \\
  rm -rf /var/lib/apt/lists/* /var/cache/apt
"""
DEV = "--k8sha-cluster dev=kind"


def copy_shop(folder: Path, engine: Engine, images: Images) -> None:
    """The example shop. Where no image can be pulled, its Dockerfile gets a busybox of this machine."""
    shutil.copytree(ROOT / "examples" / "shop", folder)
    if images.rigged:
        base = f"FROM scratch\nCOPY --from={images.shell} /bin/busybox /bin/\n"
        base += 'RUN ["/bin/busybox", "--install", "-s", "/bin"]\n'
        engine.run("build", "-t", BASE, "-", stdin=base.encode(), timeout=300)
        dockerfile = folder / "Dockerfile"
        dockerfile.write_text(re.sub("FROM .*", f"FROM {BASE}", dockerfile.read_text()))


def build_python_image(engine: Engine) -> None:
    """Builds `PYTHON`, for a machine that cannot pull an image of Python."""
    engine.run("build", "--network=host", "-t", PYTHON, "-", stdin=DEBIAN_PYTHON, timeout=600)


def build_python_example(folder: Path, engine: Engine, images: Images) -> None:
    """Copies the example with this folder's name, and builds its image: on Debian's Python, if none can be pulled."""
    shutil.copytree(ROOT / "examples" / folder.name, folder)
    if images.rigged:
        build_python_image(engine)
        dockerfile = folder / "Dockerfile"
        dockerfile.write_text(re.sub("FROM .*", f"FROM {PYTHON}", dockerfile.read_text()))

    engine.build(f"{folder.name}:dev", folder, timeout=300)


@dataclass
class Team:
    """A folder with examples, and the environment of a user who keeps clusters for them."""

    home: Path
    env: dict[str, str]

    @classmethod
    def at(cls, home: Path, images: Images) -> Team:
        env = {
            "K8SHA_STATE": str(home / "state"),
            "K8SHA_NODE_IMAGE": images.node,
            "K8SHA_PROBE_IMAGE": images.probe,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        }
        return cls(home, {**os.environ, **env})

    def run(self, lines: str, folder: str = "shop", **env: str) -> str:
        done = processes.run(
            ["sh", "-ec", lines],
            env=self.env | env,
            cwd=self.home / folder,
            timeout=800,
            check=False,
        )
        sys.stdout.write(done.stdout + done.stderr)
        assert done.code == 0, lines
        return done.stdout

    def results(self, command: str, folder: str = "shop") -> list[dict[str, Any]]:
        """The results in the record of a command that runs pytest."""
        record = self.home / "record.jsonl"
        record.unlink(missing_ok=True)
        self.run(
            command, folder, PYTEST_ADDOPTS=f"{self.env['PYTEST_ADDOPTS']} --k8sha-record={record}"
        )
        return [line["data"] for line in hash_chain.read(record).lines if line["kind"] == "result"]

    def passes(self, arguments: str, folder: str = "shop") -> list[dict[str, Any]]:
        """The results of a run of pytest in which each test passed, and none was skipped."""
        results = self.results(f"pytest {arguments}", folder)
        assert {result["verdict"] for result in results} == {"passed"}
        return results


@contextmanager
def team_in(home: Path, engine: Engine, images: Images) -> Iterator[Team]:
    """Copies the shop and the tests of data/ to ``home``, and creates the cluster for the duration of the block."""
    copy_shop(home / "shop", engine, images)
    # `k8sha init` would apply the manifests there.
    for test in Path(__file__).with_name("data").glob("*.py"):
        shutil.copy(test, home / "shop")
    team = Team.at(home, images)
    engine.build("shop:dev", home / "shop", timeout=300)
    try:
        team.run("k8sha up --cluster dev=kind")
        yield team
    finally:
        team.run("k8sha down --all")
