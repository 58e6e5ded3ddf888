"""Loads locally built images onto the nodes of a cluster."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from filelock import FileLock

from pytest_k8sha.clusters.verbs.images import named_in
from pytest_k8sha.core import files
from pytest_k8sha.core.errors import ImpactRefused, K8shaError, UsageError
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState, Progress
    from pytest_k8sha.clusters.providers.kind.images import Images

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

RECORD = "images.json"
"""The file, next to a cluster's state, that records which build of each image was loaded onto its nodes."""
BUILD = 1200.0
"""The build timeout in seconds."""


class NodeImages:
    """The images on one cluster's nodes. A ``provider`` that can load images has the method ``images``."""

    def __init__(self, provider: Any, state: ClusterState, ceiling: Impact) -> None:
        self._provider = provider
        self._state = state
        self._ceiling = ceiling
        self._record = Path(state.place) / RECORD
        self._unchanged: dict[str, str] = {}
        """The builds that the nodes already had before the local container engine retagged any image."""
        self.problems: dict[str, str] = {}
        """Why each image that failed to load did so."""
        self.progress: Progress = lambda _: None
        """Gets a line before each image is built or copied."""

    def _images(self) -> Images | None:
        images = getattr(self._provider, "images", None)
        return images(self._state) if images else None

    def load(self, image: str, build: Path | None = None) -> None:
        """Builds the image if a folder is given, and copies it to every node that lacks this build.

        Raises `UsageError` if the provider cannot load images, and `ProgramFailed` with the engine's error output.
        """
        images = self._images()
        if images is None:
            problem = f"the provider {self._state.provider} cannot copy images to the nodes of {self._state.name}"
            remedy = "push it to a registry that the nodes can reach, or use a cluster of the provider kind"
            raise UsageError(problem, value=image, remedy=remedy)

        if self._ceiling < Impact.EXERCISE:
            problem = f"copying an image to the nodes has the impact exercise, above the ceiling of {self._state.name}"
            raise ImpactRefused(problem, value=str(self._ceiling))
        if build:
            self.progress(f"{self._state.name}: building the image {image}")
            images.engine.build(image, build, timeout=BUILD)

        self._copy(images, image, number=1, total=1)

    def load_named(self, manifests: Iterable[Mapping[str, Any]]) -> None:
        """Copies the images that the manifests name and the local container engine has. The nodes must already have any
        other image, or pull it."""
        names = named_in(manifests)
        if not names or self._ceiling < Impact.EXERCISE:
            return
        images = self._images()
        if images is None:
            return

        outdated = []
        for name in names:
            with self._noting_problem(name):
                if self._is_outdated(images, name):
                    outdated.append(name)

        for number, name in enumerate(outdated, start=1):
            with self._noting_problem(name):
                self._copy(images, name, number=number, total=len(outdated))

    @contextmanager
    def _noting_problem(self, image: str) -> Iterator[None]:
        try:
            yield
        except K8shaError as error:
            # The nodes may be able to pull it; if not, a wait reports this.
            self.problems[image] = str(error)

    def _is_outdated(self, images: Images, image: str) -> bool:
        """Whether the local container engine has a build of the image that the nodes may lack."""
        details = images.engine.image(image)
        if not details:
            return False

        build = str(details.get("Id", ""))
        copied = self._copied_builds()
        on_nodes = copied.get(image) or self._unchanged.get(image)
        if build and build == on_nodes:
            return False
        if image in copied or images.may_differ(image):
            return True

        self._unchanged[image] = build
        return False

    def _copy(self, images: Images, image: str, *, number: int, total: int) -> None:
        """Copies the image unless any process has already copied this build."""
        build = str(images.engine.image(image).get("Id", ""))
        with FileLock(self._record.with_suffix(".lock"), timeout=BUILD):
            builds = self._copied_builds()
            if build and builds.get(image) == build:
                return

            self.progress(
                f"{self._state.name}: copying image {number} of {total} to the nodes: {image}"
            )
            images.load(image)
            files.write(self._record, json.dumps({**builds, image: build}))

        self.problems.pop(image, None)

    def _copied_builds(self) -> dict[str, str]:
        """Reads `RECORD`. That needs no lock, because the file is replaced atomically."""
        if not self._record.exists():
            return {}
        return dict(json.loads(self._record.read_text()))
