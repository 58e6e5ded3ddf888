"""A team's first test on one kind node, written for this plugin and for pytest-kubernetes."""

from __future__ import annotations

from pathlib import Path

from pytest_k8sha.clusters.providers.kind import node_image
from pytest_k8sha.clusters.providers.kind.engine import Engine
from tests.kind.example_project import copy_shop
from tests.kind.kind_clusters import Images

TESTS = """
import os, urllib.request, pytest

def test_ours(cluster, apply):
    apply("k8s/")
    cluster.wait("deployment/shop")
    with cluster.forward("service/shop") as url:
        assert b"Tea" in urllib.request.urlopen(url).read()

def test_theirs(k8s):
    k8s.create()
    k8s.load_image("shop:dev")
    k8s.apply("k8s/")
    k8s.wait("deployment/shop", "condition=Available")
    with k8s.port_forwarding("service/shop", int(os.environ["PORT"]), 80):
        assert b"Tea" in urllib.request.urlopen("http://127.0.0.1:" + os.environ["PORT"]).read()
"""


def prepare(shop: Path, kubernetes: str) -> str:
    """Writes the project, builds its image, and returns the name of the node image. Raises `LookupError` without it."""
    engine = Engine.find()
    image = node_image.for_version(engine, kubernetes)
    if not engine.has_image(image):
        raise LookupError(f"run `{engine.name} pull {image}`")
    copy_shop(shop, engine, Images.of(engine))
    engine.build("shop:dev", shop, timeout=300)
    (shop / "test_first.py").write_text(TESTS)
    manifest = shop / "k8s" / "shop.yaml"  # the nodes of pytest-kubernetes have no zones
    manifest.write_text(manifest.read_text().replace("DoNotSchedule", "ScheduleAnyway"))
    return image
