"""Admission webhooks that add a proxy container to pods."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache

from pytest_k8sha.core.add_ons import SidecarInjector
from pytest_k8sha.core.registry import ExtensionPoint

SIDECAR_INJECTORS: ExtensionPoint[SidecarInjector] = ExtensionPoint(
    "AddOn.sidecar_injectors", SidecarInjector
)


@cache
def proxy_names() -> frozenset[str]:
    """Returns the names of injected containers, which may come first in a pod. Several meshes use ``envoy``."""
    return frozenset(["envoy", *(injector.container for injector in SIDECAR_INJECTORS)])


@cache
def by_placeholder_image() -> Mapping[str, SidecarInjector]:
    """Returns the injectors that complete a container, by the image that marks it."""
    return {
        injector.placeholder_image: injector
        for injector in SIDECAR_INJECTORS
        if injector.placeholder_image
    }
