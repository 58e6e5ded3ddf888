"""The images that manifests name in the containers of their pods."""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.image_names import image_of

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here


def containers(value: Any) -> Iterator[dict[str, Any]]:
    """Every container in a manifest, wherever its kind has the pod template."""
    if isinstance(value, list):
        for item in value:
            yield from containers(item)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key in {"containers", "initContainers"} and isinstance(item, list):
                yield from (
                    c for c in item if isinstance(c, dict) and isinstance(c.get("image"), str)
                )
            else:
                yield from containers(item)


def named_in(manifests: Iterable[Mapping[str, Any]]) -> list[str]:
    """Returns the images that the manifests name, each once."""
    return list(
        dict.fromkeys(
            c["image"] for manifest in manifests for c in containers(manifest.get("spec"))
        )
    )


def replaced(
    manifests: Iterable[Mapping[str, Any]], images: Mapping[str, str]
) -> list[dict[str, Any]]:
    """Returns the manifests with images replaced. ``images`` maps a name, with or without its tag, to the new image.

    Raises `UsageError` for a name that no container uses.
    """
    listed = copy.deepcopy([dict(manifest) for manifest in manifests])
    used = set[str]()
    for manifest in listed:
        for container in containers(manifest.get("spec")):
            name = next(
                (n for n in (container["image"], image_of(container).repository) if n in images),
                None,
            )
            if name is not None:
                used.add(name)
                container["image"] = images[name]

    unused = sorted(set(images) - used)
    if unused:
        raise UsageError(
            "no container has this image", value=", ".join(unused), allowed=named_in(listed)
        )
    return listed
