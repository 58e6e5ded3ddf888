"""Which builds of an image are copied to the nodes of a cluster: all that are new, and none twice."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.verbs.node_images import NodeImages
from pytest_k8sha.core.errors import ImpactRefused, ProgramFailed, UsageError
from pytest_k8sha.core.model import Impact

POD = {"kind": "Pod", "spec": {"containers": [{"image": "shop:dev"}]}}


class Engine:
    """A container engine with images by name, and a cluster whose nodes take copies of them."""

    name = "docker"

    def __init__(self, **builds: str) -> None:
        self.builds = {"shop:dev": "first", **builds}
        self.copied: list[str] = []
        self.old = False
        self.engine = self

    def images(self, _: ClusterState) -> Engine:
        return self

    def image(self, name: str) -> dict[str, Any]:
        return {"Id": self.builds[name]} if name in self.builds else {}

    def build(self, image: str, folder: Path, *, timeout: float) -> None:
        self.builds[image] = f"{folder} in {timeout:.0f} s"

    def load(self, image: str) -> None:
        if self.builds[image] == "broken":
            raise ProgramFailed("content digest not found")
        self.copied.append(self.builds[image])

    def may_differ(self, _: str) -> bool:
        return not self.old


def nodes(provider: object, place: Path, ceiling: Impact = Impact.DISRUPT) -> NodeImages:
    return NodeImages(provider, ClusterState("dev", "kind", str(place), ""), ceiling)


def test_each_build_is_copied_once(tmp_path: Path) -> None:
    """Also by several processes, such as those of two runs on a kept cluster; a new build under the same tag too."""
    engine = Engine()
    for _ in range(2):
        nodes(engine, tmp_path).load_named([POD, POD])
    engine.builds["shop:dev"] = "second"
    nodes(engine, tmp_path).load_named([POD])
    assert engine.copied == ["first", "second"]


def test_images_that_the_nodes_have(tmp_path: Path) -> None:
    """They are left alone, unless a test asks for that very image."""
    engine = Engine()
    engine.old = True
    images = nodes(engine, tmp_path)
    images.load_named([POD])
    assert engine.copied == []
    images.load("shop:dev")
    assert engine.copied == ["first"]


def test_an_image_that_cannot_be_copied(tmp_path: Path) -> None:
    """Its manifest is applied all the same, since the nodes may pull it; a wait that fails has the reason."""
    images = nodes(Engine(**{"shop:dev": "broken"}), tmp_path)
    images.load_named([POD])
    assert images.problems == {"shop:dev": "content digest not found"}


def test_where_no_image_is_copied(tmp_path: Path) -> None:
    """Below the ceiling *exercise* nothing is, and a provider without such nodes says what to do instead."""
    engine = Engine()
    observed = nodes(engine, tmp_path, Impact.OBSERVE)
    observed.load_named([POD])
    with pytest.raises(ImpactRefused):
        observed.load("shop:dev")
    assert engine.copied == []
    with pytest.raises(UsageError, match="push it to a registry"):
        nodes(object(), tmp_path).load("shop:dev")


def test_each_copy_is_announced_with_its_number_and_the_total(tmp_path: Path) -> None:
    """The total leaves out the images that the nodes have or must pull. A failed copy does not stop the next."""
    engine = Engine(cart="broken", mail="new")
    images = nodes(engine, tmp_path)
    images.load("shop:dev")
    lines: list[str] = []
    images.progress = lines.append

    containers = [{"image": name} for name in ("shop:dev", "cart", "redis", "mail")]
    images.load_named([{"kind": "Pod", "spec": {"containers": containers}}])

    cart, mail = lines
    assert "1 of 2" in cart
    assert "2 of 2" in mail
    assert mail.endswith("mail")
    assert engine.copied == ["first", "new"]
