"""Rules for fields of a container that are valid alone, but not together."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.lint.containers.pods import REFERENCE, Container
from pytest_k8sha.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.lint.for_systems.mistakes import NOT_EXPANDED
from pytest_k8sha.lint.validation import REFUSED

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding


@lint_rule(REFUSED, images=ALL_IMAGES)
def bidirectional_mounts(container: Container) -> Iterator[Finding]:
    """Reports ``mountPropagation: Bidirectional`` in a container that is not privileged."""
    is_privileged = value_at(container.spec, "securityContext.privileged")
    for index, mount in enumerate(container.spec.get("volumeMounts") or []):
        if mount.get("mountPropagation") == "Bidirectional" and not is_privileged:
            at = container.location / "volumeMounts" / index / "mountPropagation"
            message = "only a privileged container may use mountPropagation: Bidirectional"
            remedy = "set securityContext.privileged: true if the container must create mounts on the node"
            remedy += "; otherwise use HostToContainer"
            yield REFUSED.failed("bidirectional-not-privileged", at, message, remedy)


@lint_rule(NOT_EXPANDED, images=ALL_IMAGES)
def missing_optional_keys(container: Container) -> Iterator[Finding]:
    """Reports ``$(NAME)`` in a command line, if the variable comes from an optional key that its ConfigMap lacks.

    A variable whose optional key is missing is not set, and a reference to it stays as it is.
    """
    for field in ("command", "args"):
        for index, argument in enumerate(container.spec.get(field) or []):
            for name in filter(None, REFERENCE.findall(argument)):
                source = value_at(container.env.get(name), "valueFrom.configMapKeyRef") or {}
                if not source.get("optional") or container.may_import(name):
                    continue

                config_maps = container.pod.scope.by_name("", "ConfigMap", container.pod.namespace)
                config_map = config_maps.get(source.get("name", ""))
                at = container.location / field / index
                if config_map and source["key"] not in (config_map.get("data") or {}):
                    message = f"ConfigMap {source['name']} has no key {source['key']}, so $({name}) is passed as text"
                    remedy = f"add the key {source['key']} to the ConfigMap, or remove the argument"
                    yield NOT_EXPANDED.failed(f"optional-key-missing:{name}", at, message, remedy)
