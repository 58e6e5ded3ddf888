"""Admission webhooks that add a proxy container to pods."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from collections.abc import Mapping


@dataclass(frozen=True)
class SidecarInjector:
    """The webhook of a service mesh. ``container`` is the name of the proxy container that it adds."""

    container: str
    placeholder_image: str = ""
    """The image that marks a container of a template as one that the webhook completes."""
    shutdown: str = "its webhook decides how it shuts down"
    """How such a container drains without a preStop hook, as a sentence for the report."""
    opt_out: tuple[str, str] | None = None
    """The key and value of the label or annotation that keeps the proxy out of a pod."""


SIDECAR_INJECTORS: ExtensionPoint[SidecarInjector] = ExtensionPoint("SidecarInjector", SidecarInjector)


@cache
def proxy_names() -> frozenset[str]:
    """Returns the names of injected containers, which may come first in a pod. Several meshes use ``envoy``."""
    return frozenset(["envoy", *(injector.container for injector in SIDECAR_INJECTORS)])


@cache
def by_placeholder_image() -> Mapping[str, SidecarInjector]:
    """Returns the injectors that complete a container, by the image that marks it."""
    return {injector.placeholder_image: injector for injector in SIDECAR_INJECTORS if injector.placeholder_image}
