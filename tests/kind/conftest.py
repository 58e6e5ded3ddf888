"""One real cluster of two nodes for all tests of this folder. Without an engine, and only then, they are not run."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.experiments.calls import agents
from tests.boundary.pods import watched
from tests.kind import kind_clusters, plugin_rig, stateful_rig
from tests.kind.add_ons import calico_rig, cilium_rig
from tests.kind.chaos_mesh import mesh_rig
from tests.kind.chaos_mesh.mesh_rig import Ground, Stage
from tests.kind.example_project import DEBIAN_PYTHON, PYTHON
from tests.kind.kind_clusters import Images
from tests.matrix import Matrix

MATRIX = pytest.StashKey[Matrix]()

collect_ignore = ["data"]  # tests of users, which other tests run in a project of their own


@pytest.fixture(scope="session", autouse=True)
def pods_stay_inside() -> Iterator[None]:
    """No cluster, and no pod of one, is told to dial an address outside."""
    with watched():
        yield


@pytest.fixture(scope="session")
def engine() -> Engine:
    reason = kind_clusters.missing()
    if reason:
        pytest.skip(f"not run, since {reason}")
    return Engine.find()


@pytest.fixture(scope="session")
def images(engine: Engine) -> Images:
    return Images.of(engine)


@pytest.fixture(scope="session")
def proxy_image(engine: Engine, images: Images) -> str:
    """An image with Python, for K8SHA_PROXY_IMAGE: Debian's, if none can be pulled."""
    if not images.rigged:
        return agents.IMAGE

    engine.run("build", "--network=host", "-t", PYTHON, "-", stdin=DEBIAN_PYTHON, timeout=600)
    return PYTHON


@pytest.fixture(scope="session")
def kind_cluster(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    """A cluster of two nodes that the tests share. When it ends, nothing of it may be left in the engine."""
    if os.environ.get(kind_clusters.KEPT):
        yield kind_clusters.opened(Path(os.environ[kind_clusters.KEPT]))["east"]
        return
    with kind_clusters.fleet(
        tmp_path_factory.mktemp("shared"), images.order("east", nodes=2)
    ) as fleet:
        cluster = fleet["east"]
        volumes = kind_clusters.volumes(engine, cluster.state.details["cluster"])
        yield cluster
    assert kind_clusters.containers(engine, cluster.state.details["cluster"]) == []
    assert kind_clusters.remaining(engine, volumes) == set()


@pytest.fixture(scope="session")
def three_nodes(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    """A cluster of three schedulable nodes, for systems that need a quorum."""
    if os.environ.get(kind_clusters.KEPT):
        yield kind_clusters.opened(Path(os.environ[kind_clusters.KEPT]))["east"]
        return
    with kind_clusters.fleet(
        tmp_path_factory.mktemp("three"), images.order("east", nodes=3)
    ) as fleet:
        yield fleet["east"]


@pytest.fixture(scope="session")
def ground(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Ground]:
    """A cluster with Chaos Mesh, which its tests share."""
    with mesh_rig.ground_in(tmp_path_factory.mktemp("mesh"), engine, images) as found:
        yield found


@pytest.fixture(scope="session")
def stage(ground: Ground, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    """Workloads on it, as its user sees them."""
    with mesh_rig.stage_in(tmp_path_factory.mktemp("user"), ground) as found:
        yield found


@pytest.fixture(scope="session")
def cilium_name(images: Images, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The name of a kind cluster whose network plugin is Cilium."""
    folder = tmp_path_factory.mktemp("cilium")
    with plugin_rig.running(
        "cilium", folder, images, cilium_rig.image(), cilium_rig.objects()
    ) as name:
        yield name


@pytest.fixture(scope="session")
def calico_name(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[str]:
    """The name of a kind cluster whose network plugin is Calico."""
    folder = tmp_path_factory.mktemp("calico")
    image = calico_rig.image(engine, folder)
    with plugin_rig.running("calico", folder, images, image, calico_rig.objects(image)) as name:
        yield name


@pytest.fixture(scope="session")
def postgres_image(engine: Engine) -> str:
    """The image of the tests' databases; without one they are not run."""
    return stateful_rig.postgres_image()


@pytest.fixture(scope="session")
def matrix(request: pytest.FixtureRequest) -> Matrix:
    """This folder's share of the detection matrix; shown at the end."""
    return request.config.stash.setdefault(MATRIX, Matrix())


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    """Prints the share of the detection matrix."""
    found = config.stash.get(MATRIX, None)
    if found is None or not found.rows:
        return
    terminalreporter.section("detection matrix: clusters of real nodes")
    for line in found.lines():
        terminalreporter.write_line(line)


@pytest.fixture
def space(kind_cluster: Cluster) -> Iterator[str]:
    """A fresh namespace of the shared cluster."""
    name = kind_cluster.create_namespace("kindtest")
    yield name
    kind_cluster.delete_namespace(name, wait=False)
