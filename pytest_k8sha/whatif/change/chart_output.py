"""Tells which part of a chart a manifest was rendered from. Only the comments of ``helm template`` show that."""

from __future__ import annotations

import re
from bisect import bisect_right
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

# A subchart, or a folder of the templates, may be named crds too.
_COMMENT = re.compile(r"# Source: (?P<chart>[^/]+)(/charts/[^/]+)*/(?P<folder>crds|templates)/")


class Origin(NamedTuple):
    """Where a manifest comes from. ``chart`` is the top-level chart; empty if no comment names one."""

    chart: str = ""
    is_in_crds: bool = False


class _Rendered(dict[str, Any]):
    """A manifest with its origin, which is not a field, so that it is neither compared nor applied."""

    origin: Origin


def origin_of(manifest: Object) -> Origin:
    """Returns the origin of a manifest that `Comments.attach` returned."""
    return manifest.origin if isinstance(manifest, _Rendered) else Origin()


class Comments:
    """The ``# Source:`` comments of one file."""

    def __init__(self, text: str) -> None:
        self._origins = [(0, Origin())]  # each with the line from which it holds

        for number, line in enumerate(text.split("\n"), start=1):
            match = _COMMENT.match(line)
            _, current = self._origins[-1]
            if match:
                self._origins.append((number, Origin(match["chart"], match["folder"] == "crds")))
            elif line.startswith("---") and not current.is_in_crds:
                # Each document of a template has a comment, but a file of crds/ has one for all of its documents.
                self._origins.append((number, Origin()))

    def attach(self, manifest: Object, line: int) -> Object:
        """Returns the manifest at a line of the file, with its origin."""
        following = bisect_right(self._origins, line, key=lambda entry: entry[0])
        _, origin = self._origins[following - 1]
        if not origin.chart:
            return manifest

        rendered = _Rendered(manifest)
        rendered.origin = origin
        return rendered
