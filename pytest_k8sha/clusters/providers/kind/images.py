"""Checks for images on the nodes of a kind cluster, and loads missing ones."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import K8shaError, NotEvaluated, UsageError
from pytest_k8sha.core.kubernetes.image_names import full_name
from pytest_k8sha.core.kubernetes.timestamps import seconds_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.kind.command import Kind

_LIST = 30.0
_PULL = 180.0


class Images:
    """The images on the nodes of one cluster."""

    def __init__(self, kind: Kind, cluster: str) -> None:
        self._kind = kind
        self._cluster = cluster
        self.engine = kind.engine

    def ensure(self, image: str, *, pull: bool) -> list[str]:
        """Makes sure that every running node has the image; returns the nodes to which it had to be copied.

        Raises `NotEvaluated` with the image's name when it is neither on the nodes nor in the engine, and cannot be
        (or may not be) pulled.
        """
        lacking = self.lacking(image, self._running_nodes())
        if not lacking:
            return []
        if not self.engine.has_image(image):
            missing = f"needs the image {image}: it is not on node {', '.join(lacking)}, {self.engine.name} has none"
            if not pull:
                raise NotEvaluated(f"{missing}, and pulling is off")
            problem = self.engine.pull(image, timeout=_PULL)
            if problem:
                raise NotEvaluated(f"{missing}, and it cannot be pulled ({problem})")

        try:
            self._kind.load(self._cluster, image, lacking)
        except K8shaError as error:
            raise NotEvaluated(
                f"needs the image {image}: it could not be copied to the nodes ({error})"
            ) from error

        still = self.lacking(image, lacking)
        if still:
            raise NotEvaluated(
                f"needs the image {image}: after it was copied, {', '.join(still)} do not have it"
            )
        return lacking

    def load(self, image: str) -> None:
        """Copies an image of the engine to every running node. kind leaves out those that have this very build of it.

        Raises `UsageError` when the engine has none, and `ProgramFailed`."""
        if not self.engine.has_image(image):
            remedy = commands.command("{} build -t {} FOLDER", self.engine.name, image)
            raise UsageError(f"{self.engine.name} has no such image", value=image, remedy=remedy)
        self._kind.load(self._cluster, image, self._running_nodes())

    def may_differ(self, image: str) -> bool:
        """Whether a node lacks the image, or the engine's copy was tagged after the cluster was created and may be a
        new build. Only Docker reports the tag time."""
        nodes = self._running_nodes()
        tagged = (self.engine.image(image).get("Metadata") or {}).get("LastTagTime")
        if not tagged or self.lacking(image, nodes):
            return True
        return seconds_of(tagged) > min(seconds_of(self.engine.created(node)) for node in nodes)

    def lacking(self, image: str, nodes: Sequence[str]) -> list[str]:
        name = full_name(image)
        return [node for node in nodes if name not in self.on(node)]

    def on(self, node: str) -> set[str]:
        """The names of the images that a node has."""
        command = ("ctr", "--namespace=k8s.io", "images", "ls", "-q")
        return set(self.engine.execute(node, *command, timeout=_LIST).stdout.split())

    def _running_nodes(self) -> list[str]:
        return [node.name for node in self.engine.nodes(self._cluster) if node.running]
