"""Fills in the title of a cause for one object or several."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import one_line

if TYPE_CHECKING:
    from collections.abc import Sequence

NAMED = 3
"""The maximum number of objects that a title names."""

_FIELD = re.compile(r"\{(?:object|([^{}|]*)\|([^{}|]*))\}")
_KIND = re.compile(r"([A-Z]\w+) (\S+)")
_WORKLOADS = frozenset({"Deployment", "StatefulSet", "DaemonSet"})
"""Workloads are known by their names, so titles omit these kinds."""


def title(template: str, objects: Sequence[str]) -> str:
    """Replaces ``{object}`` with the objects, and ``{has|have}`` with the form that suits their number."""
    form = 1 if len(objects) == 1 else 2
    return one_line(_FIELD.sub(lambda match: _listed(objects) if match[1] is None else match[form], template))


def _listed(objects: Sequence[str]) -> str:
    shown = objects if len(objects) <= NAMED else objects[: NAMED - 1]
    parts = [(match[1], match[2]) if (match := _KIND.fullmatch(name)) else ("", name) for name in shown]
    parts = [("" if kind in _WORKLOADS else kind, name) for kind, name in parts]
    kind = parts[0][0]
    if len(objects) > 1 and kind and all(name.startswith(f"{kind} ") for name in objects):
        names = [f"{_plural(kind)} {parts[0][1]}", *(name for _, name in parts[1:])]
    else:
        names = [f"{kind} {name}".strip() for kind, name in parts]
    if len(objects) > len(shown):
        names.append(f"{len(objects) - len(shown)} more")
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"


def _plural(kind: str) -> str:
    return f"{kind}es" if kind.endswith("s") else re.sub(r"(?<=[^aeiou])y$", "ie", kind) + "s"
