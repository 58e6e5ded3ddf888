"""The sources of `apply`: dictionaries, files, folders, kustomizations and Helm charts."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.changes import PackageFormat
from pytest_k8sha.clusters.verbs import programs
from pytest_k8sha.clusters.verbs.apply_arguments import TrackedValues, check_effect
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Requests
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

Source = Mapping[str, Any] | str | Path

KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
CHART = "Chart.yaml"


PACKAGE_FORMATS: ExtensionPoint[PackageFormat] = ExtensionPoint(
    "DeploymentTool.package_format", PackageFormat
)


def package_format(path: Path) -> PackageFormat | None:
    """Returns the format of the package at a path, or None if it is not a package."""
    return next((candidate for candidate in PACKAGE_FORMATS if candidate.matches(path)), None)


def read(
    sources: Source | Iterable[Source],
    *,
    folders: Iterable[Path],
    namespace: Callable[[], str],
    values: Mapping[str, Any] | None = None,
    client: Requests | None = None,
    check_arguments: bool = False,
) -> list[Object]:
    """Returns the objects of all sources in dependency order, or in the given order if all are dictionaries.

    A relative path is searched for in ``folders``, in order. ``values`` replace ``${name}`` in files and are the values
    of a chart, which is rendered for the namespace and for the cluster of ``client``. Raises `FileProblems`,
    `ProgramUnavailable` if kustomize or helm is needed but missing, and `ProgramFailed` with their error output.

    With ``check_arguments``, unused values and an empty result are reported; see `check_effect`.
    """
    items = [sources] if isinstance(sources, (Mapping, str, Path)) else list(sources)
    dictionaries = [dict(item) for item in items if isinstance(item, Mapping)]
    objects = list(dictionaries)
    bases = list(folders)
    texts = TrackedValues()
    plain = list[Path]()
    packages = list[tuple[Path, PackageFormat]]()
    for item in items:
        if isinstance(item, Mapping):
            continue

        path = next((base / item for base in bases if (base / item).exists()), bases[0] / item)
        if any((path / name).is_file() for name in KUSTOMIZATIONS):
            texts.update(_texts(values))
            objects += _kustomization(path, texts)
        elif package := package_format(path):
            packages.append((path, package))
        else:
            plain.append(path)

    if plain:
        texts.update(_texts(values))
        objects += manifests.load(plain, texts)

    for path, package in packages:
        objects += package.render(
            path, namespace(), values or {}, client=client, applied_with=objects
        )

    if check_arguments:
        unused = [name for name in values or {} if name not in texts.used]
        check_effect(objects, unused, [path for path, _ in packages])

    if len(items) > len(dictionaries):
        return manifests.in_order(objects)
    return objects


def _texts(values: Mapping[str, Any] | None) -> dict[str, str]:
    structured = [
        name for name, value in (values or {}).items() if not isinstance(value, (str, int, float))
    ]
    if structured:
        problem = "the value of a manifest placeholder must be a string or a number"
        raise UsageError(problem, value=", ".join(structured))
    return {name: str(value) for name, value in (values or {}).items()}


def _kustomization(path: Path, values: Mapping[str, str]) -> list[Object]:
    candidates = [
        commands.argv("kustomize build {}", path),
        commands.argv("kubectl kustomize {}", path),
    ]
    answer = programs.run(candidates, need=f"the kustomization {path}")
    return manifests.load_text(answer.stdout, f"{path} (kustomize build)", values)
