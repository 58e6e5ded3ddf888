"""Renders the roots of a repository, follows their releases, and groups what is deployed together.

A *root* is a chart or kustomization that no other one includes. A *release* is an object, such as a Flux
Kustomization or an Argo CD Application, that deploys a folder. For example, the root ``clusters/prod`` has a release
for ``apps/prod``: both are rendered, and form one `Group`. ``apps/prod`` then gets no group of its own.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.lint.engine import source
from pytest_k8sha.lint.sources import renderers, unrendered
from pytest_k8sha.lint.sources.renderers import LocalReleaseKind, Release
from pytest_k8sha.lint.sources.skipped import RELEASE_KINDS
from pytest_k8sha.lint.sources.unrendered import (
    CHART,
    KIND,
    Package,
    joined,
    kustomization_in,
    real_path,
    text_of,
)

if TYPE_CHECKING:
    from concurrent.futures import Executor, Future

    from pytest_k8sha.lint.sources.render_result import RenderResult

MAX_RELEASES = 1000
# Matches the apiVersion of a custom resource. With \n it is ten times as fast as with ^.
_CUSTOM_GROUP = re.compile(r"\napiVersion: *[\"']?[\w-]+\.[\w.-]+(?<!k8s\.io)/")
# Matches ${NAME} and ${NAME:=default}, unless it is escaped as $${NAME}.
_VARIABLE = re.compile(r"(?<!\$)\$\{(\w+)(?::?[=-]([^{}$]*))?\}")


@dataclass(eq=False)
class Rendering:
    """One package as it is deployed. ``output`` is None if its files need no rendering. ``validation``
    then shows whether kustomize accepts them together."""

    package: Package
    release: Release
    output: Future[RenderResult] | None
    validation: Future[RenderResult] | None = None
    _parsed: dict[str, list[dict[str, Any]]] = field(default_factory=dict, init=False)

    @property
    def outcome(self) -> RenderResult | None:
        attempt = self.output or self.validation
        return attempt.result() if attempt else None

    @property
    def obstacle(self) -> str:
        """Why it was not rendered; empty if it was, or needs no rendering. Waits for the renderer."""
        if not self.output:
            return ""
        return renderers.explanation(self.output.result())

    @cached_property
    def text(self) -> str:
        """Its manifests, with the variables of its release substituted."""
        if self.output is None:
            return "\n---\n".join(text_of(file) for file in self.package.manifests)
        return substituted(self.output.result().text, self.release)

    @cached_property
    def _by_kind(self) -> dict[str, list[str]]:
        """The texts of its documents by kind, so that only those of a few kinds need to be parsed."""
        by_kind: dict[str, list[str]] = {}
        for document in re.split(r"(?m)^---", self.text):
            match = KIND.search(document)
            kind = match[1] if match else ""
            by_kind.setdefault(kind, []).append(document)
        return by_kind

    def objects(self, kind: str) -> list[dict[str, Any]]:
        if kind not in self._parsed:
            texts = self._by_kind.get(kind, []) if kind in self.text else []
            documents = (each for text in texts for each in unrendered.parsed(text)[0])
            self._parsed[kind] = [document.root.plain() for document in documents]
        return self._parsed[kind]


@dataclass(eq=False)
class Group:
    """What is deployed together. ``followed`` has the kind and name of the releases among ``renderings``. The others
    may add objects to the ``foreign`` namespaces, or to any namespace if the group is not ``complete``."""

    renderings: list[Rendering]
    followed: set[tuple[str, str]] = field(default_factory=set)
    foreign: set[str] = field(default_factory=set)
    complete: bool = True

    @property
    def inputs(self) -> set[Path]:
        return {path for rendering in self.renderings for path in rendering.package.inputs}

    def objects(self, kind: str) -> list[dict[str, Any]]:
        return [obj for rendering in self.renderings for obj in rendering.objects(kind)]

    def add_unknown(self, release: Release) -> None:
        """Records a release whose objects are unknown. Without a namespace, they may be in any."""
        self.foreign.add(release.namespace)
        self.complete &= bool(release.namespace)


def groups(
    roots: Sequence[Package], files: Sequence[Path], arguments: Sequence[Path]
) -> list[Group]:
    """Returns a group for each root that no release deploys, and for each folder whose ``files`` have releases that
    deploy other folders."""
    plain = []
    for folder, paths in grouped((file.parent, file) for file in files).items():
        package = Package(folder, {real_path(path) for path in paths}, paths)
        plain.append(Rendering(package, Release(), None))

    with ExitStack() as cleanup:
        repository = _Repository(cleanup, [Path.cwd(), *map(real_path, arguments)])
        # All roots are started before any is followed, so that they render in parallel.
        starts = [repository.start(root, root.file.parent, Release()) for root in roots]
        candidates = [repository.follow(start) for start in starts]
        for rendering in plain:
            group = repository.follow(rendering)
            if group.followed:
                candidates.append(group)

        for attempt in repository.outputs.values():
            attempt.result()  # leaving the block cancels what has not started

    return _without_deployed(candidates)


def _without_deployed(candidates: list[Group]) -> list[Group]:
    """Leaves out each group whose files are all deployed by larger groups."""
    inputs = {group: group.inputs for group in candidates}
    largest_first = sorted(candidates, key=lambda group: -len(inputs[group]))

    kept = set()
    deployed = set[Path]()
    for group in largest_first:
        if not inputs[group] <= deployed:
            kept.add(group)
            deployed |= inputs[group]

    return [group for group in candidates if group in kept]


@dataclass
class _Repository:
    """Renders packages in a pool of threads, each only once, and follows their releases.

    Without a Git repository, a path is searched for only within the folders ``tops``.
    """

    cleanup: ExitStack
    tops: Sequence[Path]
    outputs: dict[tuple[Path, str], Future[RenderResult]] = field(default_factory=dict)

    @cached_property
    def pool(self) -> Executor:
        # Both imports are slow, and plain manifests need neither.
        from concurrent.futures import ThreadPoolExecutor

        from pytest_k8sha.core.runtime.processes import usable_cores

        pool = ThreadPoolExecutor(min(8, usable_cores()))
        self.cleanup.callback(pool.shutdown, cancel_futures=True)
        return pool

    def start(self, package: Package, folder: Path, release: Release) -> Rendering:
        """Starts to render a package, or only to validate it if its files are deployed as they are."""
        is_plain = not (
            package.needs_rendering or package.obstacle or release.variables is not None
        )
        if is_plain and len(package.inputs) <= 1:  # it lists nothing
            return Rendering(package, release, None)

        # The spelling of a release's path does not matter, but a chart without a release may lack values.
        key = real_path(folder), repr(replace(release, path=None if release.path is None else ""))
        if key not in self.outputs:
            self.outputs[key] = self.pool.submit(renderers.attempt, package, folder, release)

        if is_plain:
            return Rendering(package, release, None, validation=self.outputs[key])

        return Rendering(package, release, self.outputs[key])

    def follow(self, first: Rendering) -> Group:
        """Returns the group of a rendering: itself, and all that its releases deploy, directly or not."""
        group = Group([first])
        started = set[str]()
        for rendering in group.renderings:  # the list grows
            if rendering.obstacle:
                group.add_unknown(rendering.release)

            for name, release in _releases(rendering, group):
                folder = self._folder(first.package.file, release.path)
                if not folder or len(started) > MAX_RELEASES:
                    group.add_unknown(release)
                    continue

                group.followed.add(name)
                key = repr((release, release.variables))
                if key not in started:
                    started.add(key)
                    package, completed = package_of(folder, release)
                    group.renderings.append(self.start(package, folder, completed))

        if any(first.package.inputs <= other.package.inputs for other in group.renderings[1:]):
            group.renderings.remove(first)  # it deploys itself
        return group

    def _folder(self, near: Path, path: str | None) -> Path | None:
        """Returns the folder that a path names, from the outermost folder that can be the root of the repository."""
        if path is not None:
            for top in possible_tops(near, self.tops):
                folder = joined(top, f"./{path}")
                if os.path.isdir(folder) and real_path(folder).is_relative_to(top):  # noqa: PTH112 - never raises
                    return joined(near, os.path.relpath(folder, real_path(near)))
        return None


def possible_tops(near: Path, limits: Sequence[Path]) -> list[Path]:
    """Returns the root of the Git repository of a path, or else its ancestors within ``limits``, outermost first."""
    above = [real_path(near), *real_path(near).parents]
    tops = [top for top in above if os.path.lexists(top / ".git")][:1]
    return tops or [top for top in reversed(above) if any(map(top.is_relative_to, limits))]


def substituted(text: str, release: Release) -> str:
    """Substitutes the variables of a release. A variable that it does not define stays as it is."""
    values = release.variables or {}

    def value_of(variable: re.Match[str]) -> str:
        name, default = variable.groups()
        if name not in values:
            return variable[0]
        return values[name] or default or ""

    return _VARIABLE.sub(value_of, text)


def _releases(rendering: Rendering, group: Group) -> Iterator[tuple[tuple[str, str], Release]]:
    """Yields the kind and name of each release in a rendering, with how it deploys its folder."""
    if not _CUSTOM_GROUP.search(f"\n{rendering.text}"):
        return  # without a custom resource, the systems need not be loaded

    for kind in RELEASE_KINDS:
        for obj in rendering.objects(kind.kind):
            if not str(obj.get("apiVersion")).startswith(f"{kind.api_group}/"):
                continue

            name = ""
            release = Release()
            # No schema has validated it.
            with suppress(AttributeError, LookupError, TypeError, ValueError):
                obj["metadata"].setdefault("namespace", rendering.release.namespace)
                name = str(obj["metadata"]["name"])
                if isinstance(kind, LocalReleaseKind):
                    release = kind.release(obj, group.objects)

            parent_substitutes = rendering.release.variables is not None
            if release.variables is None and parent_substitutes and release.values:
                # Its values may have unresolved variables.
                release = replace(release, variables={})
            yield (kind.kind, name), release


def package_of(folder: Path, release: Release) -> tuple[Package, Release]:
    """Returns the package of a release. A folder without a kustomization file gets one that lists its manifests."""
    package = next(Package.of(folder), None)
    overlay = dict(release.overlay)
    if package is None:
        files = [
            file
            for file in source.listing(folder).files
            if release.recursive or file.parent == folder
        ]
        names = (
            _resource(file.relative_to(folder), folder)
            for file in files
            if KIND.search(text_of(file))
        )
        package = Package(folder)
        overlay["resources"] = [f"./{name}" for name in dict.fromkeys(names) if name]

    package.add_fields(folder / CHART, overlay)
    package.note_changes(folder / CHART, overlay)
    return package, replace(release, overlay=overlay)


def _resource(file: Path, folder: Path) -> Path | None:
    """Returns the outermost kustomization that a file is in, or else the file. None if it is part of a chart."""
    above = list(reversed(file.parents))
    in_chart = any((folder / parent / CHART).is_file() for parent in above)
    for parent in above:
        if kustomization_in(folder / parent):
            return parent
    return None if in_chart else file
