"""The node image for a version of Kubernetes."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.settings import Settings

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.kind.engine import Engine
    from pytest_k8sha.clusters.providers.kind.options import KindOptions

REPOSITORY = "kindest/node"
FIRST_PATCH = {"1.36": 1}
"""Where kind published no image of the first release (https://github.com/kubernetes-sigs/kind/issues/4157)."""


def chosen(engine: Engine, options: KindOptions) -> str:
    """Empty for kind's own default."""
    if options.kubernetes:
        return for_version(engine, options.kubernetes)
    return options.image or Settings.from_environment().node_image or ""


def for_version(engine: Engine, version: str) -> str:
    """For ``1.34`` the newest patch that the engine has, else the first that kind published."""
    version = version.removeprefix("v")
    if version.count(".") == 1:
        tags = engine.run("images", "--format", "{{.Tag}}", REPOSITORY).stdout
        patches = map(int, re.findall(rf"(?m)^v{re.escape(version)}\.(\d+)$", tags))
        version += f".{max(patches, default=FIRST_PATCH.get(version, 0))}"
    return f"{REPOSITORY}:v{version}"
