"""A copy gets the minor version of its source if that can be downloaded, and never waits for a build of it."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.providers.local import build, download
from pytest_k8sha.clusters.providers.local.components import KUBERNETES, NODES, STORE
from pytest_k8sha.clusters.providers.twin import installation, versions
from tests.beside import served
from tests.mirror import Files, publish


def program(version):
    return f"#!/bin/sh\necho version v{version}\n".encode()


@pytest.fixture(autouse=True)
def mirror(tmp_path, monkeypatch):
    """The cache has Kubernetes 1.34.3."""
    for name in ("K8SHA_BIN_DIR", "KUBEBUILDER_ASSETS"):
        monkeypatch.delenv(name, raising=False)
    for name in ("K8SHA_CACHE", "PATH"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setattr(build, "go", lambda: pytest.fail("a build was considered"))
    monkeypatch.setattr(download, "_platform", lambda: ("linux", "amd64"))
    for family in (KUBERNETES.pinned("1.34.3"), NODES, STORE):
        (folder := tmp_path / "bin" / f"{family.name}-{family.version}").mkdir(parents=True)
        for name in family.programs:
            (folder / name).write_bytes(program(family.version))
            (folder / name).chmod(0o755)
    with served(Files()) as server:
        monkeypatch.setenv("K8SHA_MIRROR", server.url)
        for version in ("1.20.1", "1.32.5", "1.34.9"):
            for name in KUBERNETES.programs:
                publish(
                    server,
                    download.release_of(name, version).url.removeprefix("https://"),
                    program(version),
                )
        server.files["/dl.k8s.io/release/stable-1.32.txt"] = b"v1.32.5\n"
        server.files["/dl.k8s.io/release/stable-1.31.txt"] = b"<html>Sign in</html>"
        yield


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        pytest.param("v1.32.5-eks-1", "1.32.5", id="downloaded"),
        pytest.param("v1.32.100-akslts", "1.32.5", id="patch version of a vendor"),
        pytest.param("v1.31.100-akslts", "1.34.3", id="newest patch version is unknown"),
        pytest.param("v1.34.9+k3s1", "1.34.3", id="minor version is installed"),
        pytest.param("v1.33.1", "1.34.3", id="not published"),
        pytest.param("v1.20.1", "1.34.3", id="too old"),
        pytest.param("unknown", "1.34.3", id="no version"),
    ],
)
def test_the_version_of_the_copy(source, expected):
    installation.install(source, lambda _: None)
    assert versions.closest_installed(source) == expected
