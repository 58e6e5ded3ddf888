"""Builds the changes of a fix from live objects, and finds out what would revert them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from pytest_k8sha.core.fix import Change
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.registry import ExtensionPoint, Lazy

if TYPE_CHECKING:
    ObjectsOfKind = Callable[[str, str], Iterable[Mapping[str, Any]]]


@dataclass(frozen=True)
class PackageFormat:
    """A format of packaged manifests, such as Helm charts::

        def render(path, namespace, values, **_):
            return json.loads(path.read_text())

        bundles = PackageFormat(matches=lambda path: path.suffix == ".bundle", render=render)

    ``matches`` returns whether a file or folder has the format. ``render(path, namespace, values, client=,
    applied_with=)`` returns the objects that an installation creates. ``client`` is None without a cluster.
    ``applied_with``, which is optional, holds the objects of the other sources.
    """

    matches: Callable[[Path], bool]
    render: Callable[..., list[dict[str, Any]]]


@dataclass(frozen=True)
class DeploymentTool:
    """A tool that applies objects from a source, such as a chart or a repository::

        def source_of(obj):
            repository = annotations_of(obj).get("acme.example/repository")
            return f"the repository {repository}" if repository else ""

        acme_deploy = DeploymentTool(source_of, reconciles=True)

    ``source_of`` names the source of an object, and returns an empty string for an object that the tool did not
    apply. A tool that ``reconciles`` continuously takes precedence, because it often runs one that does not.
    """

    source_of: Callable[[Mapping[str, Any]], str]
    reconciles: bool = False
    keeps: Callable[[Mapping[str, Any]], bool] = lambda _: False
    """Whether an object is exempt from the tool's pruning."""
    is_hook: Callable[[Mapping[str, Any]], bool] = lambda _: False
    """Whether an object is a step of a deployment, and not a part of its result."""
    always_recreates: Callable[[Mapping[str, Any]], bool] = lambda _: False
    """Whether every change to a manifest deletes the object and creates it again."""
    recreates_if_invalid: Callable[[Mapping[str, Any], Mapping[str, Any], ObjectsOfKind], bool] = (
        lambda *_: False
    )
    """Whether it does so if the API server rejects the update as invalid. It gets the manifest and the live object."""
    package_format: PackageFormat | None = None
    """Lets `Cluster.apply` and the linter render its packages."""
    patch_field: Callable[[Mapping[str, Any]], str] = lambda _: ""
    """Where the source of an object takes a Kustomize patch; empty if it takes none."""
    recreates_unchanged: Callable[[Mapping[str, Any]], bool] = lambda _: False
    """Whether a change to any other object of its source recreates the object too."""
    skips: Callable[[Mapping[str, Any], Mapping[str, Any]], bool] = lambda *_: False
    """Whether the tool leaves an existing object as it is. It gets the manifest and the live object."""
    with_options: Callable[
        [Mapping[str, Any], Mapping[str, Any], ObjectsOfKind], Mapping[str, Any]
    ] = lambda m, *_: m
    """Returns a manifest with the options that it inherits from the live object and from its source, as annotations.
    ``keeps`` and the three functions about recreation get the result."""
    fix_files: Callable[[str, Sequence[Change], str, str], Mapping[str, str]] = lambda *_: {}
    """Returns the files, by name, that apply changes to one of its sources, for ``k8sha fix --out``. It gets the name
    from ``source_of``, the changes, the kubeconfig and the context, and returns nothing for another tool's source."""
    client: Lazy | None = None
    """For a bundled tool, the class of its fixture."""


DEPLOYMENT_TOOLS: ExtensionPoint[DeploymentTool] = ExtensionPoint("DeploymentTool", DeploymentTool)


def managed_by(obj: Mapping[str, Any]) -> str:
    """Returns what would revert a direct change to a live object; empty if its metadata names nothing.

    The object's controller comes first: operators copy the labels of their resource to the objects that they generate.
    """
    return _manager(obj)[0]


def reconciled_by(obj: Mapping[str, Any]) -> str:
    """Names the GitOps source that continuously applies an object; empty if its metadata names none."""
    sources = (tool.source_of(obj) for tool in DEPLOYMENT_TOOLS if tool.reconciles)
    return next(filter(None, sources), "")


def tools_of(obj: Mapping[str, Any]) -> list[DeploymentTool]:
    """Returns the tools that applied a live object, since each ignores the annotations of the rest; all if none did."""
    return [tool for tool in DEPLOYMENT_TOOLS if tool.source_of(obj)] or list(DEPLOYMENT_TOOLS)


def _manager(obj: Mapping[str, Any]) -> tuple[str, str]:
    """Returns `Change.managed_by` and `Change.patch_field`."""
    owner = controller(obj)
    if owner:
        return f"The controller of {owner.get('kind')} {owner.get('name')}", ""

    reconciling_first = sorted(DEPLOYMENT_TOOLS, key=lambda tool: not tool.reconciles)
    for tool in reconciling_first:
        source = tool.source_of(obj)
        if source:
            return source, tool.patch_field(obj)
    return "", ""


def patch(
    obj: Mapping[str, Any],
    body: Any,
    patch_type: Literal["strategic", "merge", "json"] = "strategic",
) -> Change:
    """Returns a patch for a live object, which must have its ``apiVersion`` and ``kind``.

    Custom resources do not support strategic merge patches. A JSON patch that addresses a list item by its index must
    begin with a ``test`` operation, because the list may have changed by the time that the patch is applied.
    """
    is_skipped = not controller(obj) and any(
        tool.skips(obj, obj) for tool in DEPLOYMENT_TOOLS if tool.source_of(obj)
    )
    # A tool that leaves the object as it is does not revert the patch.
    manager, patch_field = ("", "") if is_skipped else _manager(obj)
    order = _container_order(obj) if patch_field else {}
    return Change("patch", *_identity(obj), body, patch_type, manager, patch_field, order)


def _container_order(obj: Mapping[str, Any]) -> dict[str, list[str]]:
    """Returns `Change.container_order`."""
    order = {}
    for key in ("containers", "initContainers"):
        containers = value_at(obj, f"spec.template.spec.{key}") or []
        if len(containers) > 1:
            order[key] = [container["name"] for container in containers]
    return order


def create(manifest: Mapping[str, Any], like: Mapping[str, Any] | None = None) -> Change:
    """Returns the creation of an object. ``like`` is the live object in whose source the new one belongs."""
    return Change(
        "create",
        *_identity(manifest),
        body=dict(manifest),
        managed_by=managed_by(like) if like else "",
    )


def delete(obj: Mapping[str, Any]) -> Change:
    return Change("delete", *_identity(obj), managed_by=managed_by(obj))


def _identity(obj: Mapping[str, Any]) -> tuple[str, str, str, str]:
    return obj["apiVersion"], obj["kind"], name_of(obj), namespace_of(obj)
