"""Images reach the nodes of kind from each engine. Scripts stand in for the programs and answer as they do."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha.clusters.providers.kind.command import Kind
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.errors import ProgramFailed

MISSING = "echo 'Command Output: ctr: content digest sha256:9106: not found' >&2; exit 1"
ENGINE = """case "$1 $2" in
"image inspect") echo '[{"Os": "linux", "Architecture": "arm64", "Variant": "v8"}]' ;;
"save --platform") [ -z "$OLD" ] || exit 125; echo one > "$5" ;;
"save -o") echo all > "$3" ;;
"exec -i") [ -z "$FULL" ] || { echo no space left on device >&2; exit 1; } ;;
esac"""
CONTAINERD_STORE = f'[ "$2" = image-archive ] && read -r platforms < "$3" && [ "$platforms" = one ] || {{ {MISSING}; }}'


@pytest.fixture
def calls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PATH", str(tmp_path))
    return tmp_path / "calls"


def load(calls: Path, engine: str, kind: str) -> list[str]:
    for name, body in {engine: ENGINE, "kind": kind}.items():
        calls.with_name(name).write_text(f'#!/bin/sh\necho "{name} $*" >> {calls}\n{body}\n')
        calls.with_name(name).chmod(0o755)
    Kind(Engine(engine)).load("dev", "shop:dev", ["node-1"])
    return calls.read_text().splitlines()


def test_dockers_containerd_store(calls: Path) -> None:
    """When kind misses the layers of other platforms, it gets an archive with only the platform of the image."""
    *_, save, last = load(calls, "docker", CONTAINERD_STORE)
    assert save.startswith("docker save --platform linux/arm64/v8 ")
    assert last.startswith("kind load image-archive ")


def test_docker_without_the_platform_flag(calls: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Docker 27 saves the index of all platforms. Each node then imports only its own."""
    monkeypatch.setenv("OLD", "1")
    last = load(calls, "docker", CONTAINERD_STORE)[-1]
    assert last.startswith("docker exec -i node-1 ctr --namespace=k8s.io images import ")
    assert "--all-platforms" not in last


def test_a_failed_import_is_reported(calls: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FULL", "1")
    with pytest.raises(ProgramFailed, match="no space"):
        load(calls, "docker", "exit 1")


def test_podman_saves_the_name_that_the_kubelet_resolves(calls: Path) -> None:
    """Podman's own name for the build, `localhost/shop:dev`, would not match the pod's `shop:dev`."""
    tag, save, _ = load(calls, "podman", "")
    assert tag == "podman tag shop:dev docker.io/library/shop:dev"
    assert save.endswith(" docker.io/library/shop:dev")
