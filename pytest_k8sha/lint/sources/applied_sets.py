"""Divides the manifests of the input into sets that are applied to one cluster together.

The rules compare objects only within a set. Each `Group`, which is a chart or a kustomization with all that it deploys,
is a set. The plain files form another set. A set in which two files define the same object is divided further.

A set is *complete* if the linter has read all of its objects. Only then does a missing object prove anything.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.lint.manifest_set import CLUSTER_SCOPED, ManifestSet, usual_namespace

if TYPE_CHECKING:
    from pytest_k8sha.lint.sources.files import Text
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.lint.sources.objects import Document
    from pytest_k8sha.lint.sources.roots import Group


def applied_sets(
    documents: Iterable[tuple[Text, Document]],
    incomplete_paths: set[str],
    namespace: str,
    *,
    all_rendered: bool,
) -> Iterator[ManifestSet]:
    """Yields the sets of each group, and then those of the plain files.

    ``incomplete_paths`` are the files with an object that could not be read. ``namespace`` is for objects without one.
    """
    by_group: dict[Group, list[Manifest]] = {}
    plain: list[Manifest] = []
    for text, document in documents:
        if text.namespace:
            _set_default_namespace(document.manifests, text.namespace)

        if text.group:
            by_group.setdefault(text.group, []).extend(document.manifests)
            if text.path in incomplete_paths:
                text.group.complete = False
        else:
            plain += document.manifests

    for group, members in by_group.items():
        yield from _sets_of_group(group, members, namespace)

    # A plain file may refer to the objects of any group. Their namespaces are read only here, because the set of a
    # group has just filled in the missing ones.
    foreign = {manifest.namespace for members in by_group.values() for manifest in members}
    for members_of_set, is_readable in _without_alternatives(plain, incomplete_paths):
        default = namespace or usual_namespace(members_of_set)
        complete = is_readable and all_rendered
        yield ManifestSet(members_of_set, default, complete, foreign=set(foreign))


def _set_default_namespace(manifests: Iterable[Manifest], namespace: str) -> None:
    for manifest in manifests:
        if manifest.kind not in CLUSTER_SCOPED:
            manifest.data["metadata"].setdefault("namespace", namespace)


def _sets_of_group(group: Group, members: list[Manifest], namespace: str) -> Iterator[ManifestSet]:
    # Several releases may create the same namespace, or include the same file.
    unique = {}
    for manifest in members:
        content = "" if manifest.kind == "Namespace" else repr(manifest.data)
        unique[manifest.ref, content] = manifest

    parts = list(_without_alternatives(list(unique.values()), set()))
    for part, _ in parts:
        default = namespace or usual_namespace(part)
        complete = group.complete and len(parts) == 1
        yield ManifestSet(part, default, complete, foreign=set(group.foreign))


def _without_alternatives(
    manifests: Sequence[Manifest], incomplete_paths: set[str]
) -> Iterator[tuple[Sequence[Manifest], bool]]:
    """Yields the manifests in parts that one cluster can hold, each with whether all of its files could be read.

    Two files with the same object are alternatives, such as one for each environment. Their folders are then linted
    separately, and so are the files of a folder that has both.
    """
    if _are_distinct(manifests):
        yield manifests, not incomplete_paths
        return

    incomplete_folders = {Path(path).parent for path in incomplete_paths}
    by_folder = grouped((Path(manifest.path).parent, manifest) for manifest in manifests)
    for folder, members in by_folder.items():
        if _are_distinct(members):
            yield members, folder not in incomplete_folders
            continue

        for path, of_file in groupby(members, lambda manifest: manifest.path):
            yield list(of_file), path not in incomplete_paths


def _are_distinct(manifests: Iterable[Manifest]) -> bool:
    """Whether no two files have the same object."""
    first_paths: dict[tuple[str, str, str, str], str] = {}
    for manifest in manifests:
        identity = (manifest.group, manifest.kind, manifest.namespace, manifest.name)
        if first_paths.setdefault(identity, manifest.path) != manifest.path:
            return False
    return True
