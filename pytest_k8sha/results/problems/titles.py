"""Fills in the title of a cause for one object or several."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import one_line, plural, plural_of
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef

NAMED = 3
"""The maximum number of objects that a title names."""

_COMPARED = 20
"""The characters of an observation by which it is found in a title, which has only its start."""
_FIELD = re.compile(r"\{(?:object|([^{}|]*)\|([^{}|]*))\}")
_WORKLOADS = frozenset({"Deployment", "StatefulSet", "DaemonSet"})
"""Workloads are known by their names, so titles omit these kinds."""


def title(template: str, refs: Sequence[ObjectRef]) -> str:
    """Replaces ``{object}`` with the objects, and ``{has|have}`` with the form that suits their number."""
    names = listed(_names(refs), NAMED) + _place_of_unnamed(refs)

    def fill(field: re.Match[str]) -> str:
        singular, plural_form = field.groups()
        if singular is None:
            return names
        return singular if len(refs) == 1 else plural_form

    return one_line(_FIELD.sub(fill, template))


def title_without(text: str, observation: str) -> str:
    """Returns a title without the observation that it may end with."""
    if not observation:
        return text
    return text.partition(f": {one_line(observation)[:_COMPARED]}")[0]


def omission(count: int) -> str:
    """Returns the end of a title that counts the findings that the record lacks."""
    if not count:
        return ""
    return f" (the record omits {plural(count, 'more finding')})"


def _names(refs: Sequence[ObjectRef]) -> list[str]:
    """Returns the names of objects for a title. A kind that all of them share is named only once."""
    kinds = {ref.kind for ref in refs}
    if len(refs) == 1 or len(kinds) != 1 or kinds & {"", *_WORKLOADS}:
        # Workloads come first, so that the kind of another object does not seem to apply to them.
        workloads = [_without_kind(ref) for ref in refs if ref.kind in _WORKLOADS]
        return workloads + [str(ref) for ref in refs if ref.kind not in _WORKLOADS]

    first, *rest = map(_without_kind, refs)
    return [f"{plural_of(refs[0].kind)} {first}", *rest]


def _place_of_unnamed(refs: Sequence[ObjectRef]) -> str:
    """Returns the end of ``and 10 more in shop``. Empty unless the objects that are only counted share a namespace."""
    if len(refs) <= NAMED or any(ref.kind not in _WORKLOADS for ref in refs):
        return ""

    namespaces = {ref.namespace for ref in refs[NAMED - 1 :]}
    is_news = len({ref.namespace for ref in refs}) > 1
    return f" in {namespaces.pop()}" if len(namespaces) == 1 and is_news else ""


def _without_kind(ref: ObjectRef) -> str:
    if not ref.namespace:
        return ref.name
    return f"{ref.namespace}/{ref.name}"
