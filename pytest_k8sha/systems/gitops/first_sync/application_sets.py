"""Generates the Applications of an ApplicationSet, as far as a repository determines them.

It reads the generators ``list``, ``git``, ``clusters`` and ``matrix``, and expressions that only name a parameter.
"""

from __future__ import annotations

import re
from collections import ChainMap
from collections.abc import Iterator
from fnmatch import fnmatchcase
from itertools import product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.lint.sources.unrendered import mapping_in, real_path, text_of

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.core.kubernetes.objects import Object

Parameters = dict[str, str]

# Matches {{path.basename}}, {{ .path.basename }}, {{path[1]}} and {{ index .path.segments 1 }}.
_EXPRESSION = re.compile(r"\{\{-? *(?:index \.path\.segments (\d+)|\.?([\w.\[\]-]+)) *-?\}\}")


def applications(spec: Object, top: Path) -> Iterator[Object]:
    """Yields the Applications. ``top`` is the root of the repository. Other expressions stay in their fields."""
    for generator in spec.get("generators") or ():
        for parameters in _generate(generator, top):
            application = _substituted(spec["template"], parameters)
            yield {**application, "apiVersion": "argoproj.io/v1alpha1", "kind": "Application"}


def _generate(generator: Object, top: Path) -> list[Parameters]:
    generated = []
    if "list" in generator:
        generated = [_flattened(element) for element in generator["list"].get("elements") or ()]
    elif "git" in generator:
        generated = list(_from_git(generator["git"], top))
    elif "matrix" in generator:
        factors = [_generate(each, top) for each in generator["matrix"]["generators"]]
        generated = [dict(ChainMap(*combination)) for combination in product(*factors)]
    elif "clusters" in generator:
        # One cluster stands for all that the generator selects.
        name = "selected-cluster" if (generator["clusters"] or {}).get("selector") else "in-cluster"
        generated = [dict.fromkeys(("name", "nameNormalized", "server"), name)]

    selector = generator.get("selector") or {}
    return [parameters for parameters in generated if selects(selector, parameters)]


def _from_git(settings: Object, top: Path) -> Iterator[Parameters]:
    values = _flattened(settings.get("values") or {}, "values.")
    for folder in _matching(settings.get("directories") or [], top):
        if (top / folder).is_dir():
            yield values | _path_parameters(folder)

    for file in _matching(settings.get("files") or [], top):
        yield values | _path_parameters(file.parent) | _flattened(mapping_in(text_of(top / file)))


def _matching(entries: list[Object], top: Path) -> Iterator[Path]:
    """Yields the paths that the entries of a Git generator select, relative to the repository."""
    excluded = [entry["path"] for entry in entries if entry.get("exclude")]
    for entry in entries:
        pattern = entry.get("path", "").strip("/")
        if not pattern or entry.get("exclude") or ".." in pattern:
            continue

        for path in sorted(top.glob(pattern)):
            relative = path.relative_to(top)
            is_excluded = any(fnmatchcase(relative.as_posix(), each) for each in excluded)
            is_inside = real_path(path).is_relative_to(real_path(top))
            if is_inside and not is_excluded and not path.name.startswith("."):
                yield relative


def _path_parameters(folder: Path) -> Parameters:
    parameters = {f"path[{index}]": part for index, part in enumerate(folder.parts)}
    return parameters | {
        "path": folder.as_posix(),
        "path.path": folder.as_posix(),
        "path.basename": folder.name,
        "path.basenameNormalized": re.sub(r"[^a-z0-9.-]", "-", folder.name.lower()),
    }


def _flattened(values: Object, prefix: str = "") -> Parameters:
    parameters = {}
    for name, value in values.items():
        if isinstance(value, dict):
            parameters.update(_flattened(value, f"{prefix}{name}."))
        else:
            parameters[f"{prefix}{name}"] = str(value)
    return parameters


def _substituted(value: Any, parameters: Parameters) -> Any:
    def replacement(match: re.Match[str]) -> str:
        return parameters.get(match[2] or f"path[{match[1]}]", match[0])

    if isinstance(value, dict):
        return {name: _substituted(item, parameters) for name, item in value.items()}
    if isinstance(value, list):
        return [_substituted(item, parameters) for item in value]
    return _EXPRESSION.sub(replacement, value) if isinstance(value, str) else value
