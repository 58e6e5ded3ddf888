"""The key ``chaos_mesh`` for the Chaos Mesh that was built from source on this machine."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.core.runtime import processes

IMAGES = ("localhost/rig/chaos-mesh:1", "localhost/rig/chaos-daemon:1")
MODULE = "github.com/chaos-mesh/chaos-mesh"
HOW_TO_BUILD = "CHAOS_MESH_BUILD=1 ci/kind tests/kind/chaos_mesh/test_mesh.py"

VALUES = {
    "images": {"registry": "localhost", "tag": "1"},
    "controllerManager": {
        "image": {"repository": "rig/chaos-mesh"},
        "imagePullPolicy": "Never",
        "podChaos": {"podFailure": {"pauseImage": "registry.k8s.io/pause:3.10"}},
    },
    "chaosDaemon": {"image": {"repository": "rig/chaos-daemon"}, "imagePullPolicy": "Never"},
    "dnsServer": {"create": False},
}
"""Only what concerns the images. The key itself must provide the settings for kind."""


def local_chart(folder: Path) -> str:
    """Writes a chart and its values into ``folder``, and returns ``CHART+VALUES``.

    Skips the test, with the reason, if Chaos Mesh was not built. It downloads nothing.
    """
    for program in ("docker", "go", "helm"):
        if not shutil.which(program):
            pytest.skip(f"Chaos Mesh cannot be installed: {program} is not on PATH")

    images = processes.run(["docker", "image", "inspect", *IMAGES], timeout=60, check=False)
    cache = processes.run(["go", "env", "GOMODCACHE"], timeout=60).stdout.strip()
    sources = sorted(Path(cache).glob(f"{MODULE}@*/helm/chaos-mesh"))
    if images.code or not sources:
        pytest.skip(f"Chaos Mesh was not built on this machine: {HOW_TO_BUILD}")

    chart = folder / "chaos-mesh"
    _copy_writable(sources[-1], chart)
    _add_partition_behavior(chart / "crds" / "chaos-mesh.org_networkchaos.yaml")

    values = folder / "chaos-mesh-values.yaml"
    values.write_text(json.dumps(VALUES))
    return f"{chart}+{values}"


def _copy_writable(source: Path, destination: Path) -> None:
    """Go's module cache is read-only, and `shutil.copytree` would keep that."""
    for file in filter(Path.is_file, source.rglob("*")):
        copy = destination / file.relative_to(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, copy)


def _add_partition_behavior(path: Path) -> None:
    """The build knows a field that the chart's CRD would prune, and would then refuse each update of a NetworkChaos."""
    crd = yaml.safe_load(path.read_text())
    schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    schema["properties"]["spec"]["properties"]["partitionBehavior"] = {"type": "string"}
    path.write_text(yaml.safe_dump(crd))
