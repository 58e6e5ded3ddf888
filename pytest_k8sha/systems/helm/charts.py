"""Renders a Helm chart with the Kubernetes version and the APIs of a cluster, as `helm install` would, so that
``apply`` can take charts. Also recognizes the objects of a release."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.verbs import programs
from pytest_k8sha.clusters.verbs.sources import CHART
from pytest_k8sha.core import commands, yaml_io
from pytest_k8sha.core.errors import ProgramFailed
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES
from pytest_k8sha.extension import DeploymentTool, Lazy, PackageFormat, annotations_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind, Requests
    from pytest_k8sha.core.fix import Change
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here


INSTALLED = frozenset({"crd-install", "pre-install", "post-install"})
"""The Helm hooks that run during an installation. Upgrade, delete and test hooks are omitted."""
_LONGEST_RELEASE = 53
_SOURCE = re.compile(r"Helm release ([a-z0-9][a-z0-9-]*)/([a-z0-9][a-z0-9.-]*)")
"""The result of `_release` for a valid namespace and name. Anyone who can edit an object can write other ones."""
_CRD = "CustomResourceDefinition"


def is_chart(path: Path) -> bool:
    return (path / CHART).is_file() or path.suffix == ".tgz"


def render(
    path: Path,
    namespace: str,
    values: Mapping[str, Any],
    *,
    client: Requests | None,
    applied_with: Iterable[Object] = (),
    release: str = "",
) -> list[Object]:
    """The objects that an installation of the chart creates.

    ``.Capabilities`` has the APIs of the cluster, and those of the CustomResourceDefinitions in the chart and in
    ``applied_with``. Without a client it has the default version of local clusters.
    """
    version, apis = _capabilities(client) if client else (DEFAULT_KUBERNETES, set())
    apis |= _defined_apis(applied_with)
    release = release or _release_name(path)

    def template(available: set[str]) -> list[Object]:
        flags = commands.options(
            kube_version=version, namespace=namespace, api_versions=sorted(available)
        )
        command = commands.argv(
            "helm template {} {} --include-crds --skip-tests --values - {}", release, path, flags
        )
        try:
            answer = programs.run(
                [command], need=f"the Helm chart {path}", stdin=json.dumps(values).encode()
            )
        except ProgramFailed as error:
            raise ProgramFailed(_masked(str(error), path, values)) from None

        objects = manifests.load_text(answer.stdout, f"{path} (helm template)", duplicate_keys=True)
        return [manifest for manifest in objects if _is_installed(manifest)]

    first = template(apis)
    chart_apis = _defined_apis(first) - apis
    if not chart_apis:
        return first

    # Helm installs a chart's CRDs before it renders the templates. A template may create a CRD only if it is missing.
    second = template(apis | chart_apis)
    rendered = {manifest["metadata"]["name"] for manifest in second if manifest["kind"] == _CRD}
    only_in_first = [
        crd for crd in first if crd["kind"] == _CRD and crd["metadata"]["name"] not in rendered
    ]
    return only_in_first + second


def _masked(message: str, chart: Path, values: Mapping[str, Any]) -> str:
    """Returns a message of Helm without the credentials in the values, which it can quote."""
    from pytest_k8sha.systems.helm.releases.masking import ValueMask

    mask = ValueMask()
    mask.learn_values(values)
    mask.learn_defaults(chart)
    return mask(message)


def _capabilities(client: Requests) -> tuple[str, set[str]]:
    """Returns the Kubernetes version and the APIs of a cluster, for ``.Capabilities``."""
    # An operator or kubectl may have installed CRDs since the last discovery.
    client.discovery.forget()
    return client.get("/version")["gitVersion"], api_versions(client.discovery.kinds)


def api_versions(kinds: Iterable[Kind]) -> set[str]:
    """Returns ``.Capabilities.APIVersions`` for a cluster that serves these kinds."""
    apis = set()
    for kind in kinds:
        apis.add(kind.api_version)
        if kind.kind:
            apis.add(f"{kind.api_version}/{kind.kind}")
    return apis


def _defined_apis(objects: Iterable[Object]) -> set[str]:
    """Returns the APIs that the CRDs among these objects serve, as ``GROUP/VERSION`` and ``GROUP/VERSION/KIND``."""
    apis = set()
    for spec in (
        manifest.get("spec") or {} for manifest in objects if manifest.get("kind") == _CRD
    ):
        for version in spec.get("versions") or []:
            if version.get("served"):
                group_version = f"{spec.get('group')}/{version.get('name')}"
                apis |= {group_version, f"{group_version}/{(spec.get('names') or {}).get('kind')}"}
    return apis


def _release_name(path: Path) -> str:
    """The name of the chart's folder if that is a DNS label, because tests name objects by it; else the chart's."""
    name = path.resolve().name.lower()
    if not re.fullmatch(r"[a-z0-9][a-z0-9-]*", name):
        shown = programs.run(
            [commands.argv("helm show chart {}", path)], need=f"the Helm chart {path}"
        )
        name = re.sub(r"[^a-z0-9]+", "-", str(yaml_io.load(shown.stdout)["name"]).lower())
    return name[:_LONGEST_RELEASE].strip("-")


def _is_installed(manifest: Object) -> bool:
    hooks = (manifest["metadata"].get("annotations") or {}).get("helm.sh/hook", "")
    return not hooks or bool(INSTALLED & {hook.strip() for hook in hooks.split(",")})


def _release(obj: Mapping[str, Any]) -> str:
    """Names the Helm release that an object belongs to; empty if there is none.

    The label ``app.kubernetes.io/managed-by`` is not enough: the output of ``helm template`` has it
    too.
    """
    name, namespace = (
        annotations_of(obj).get(f"meta.helm.sh/release-{key}") for key in ("name", "namespace")
    )
    if name and namespace:
        return f"Helm release {namespace}/{name}"
    return ""


def _fix_files(
    source: str, changes: Sequence[Change], kubeconfig: str, context: str
) -> dict[str, str]:
    """Returns the files of a post-renderer that makes the changes. Empty if the source is not a release."""
    from pytest_k8sha.systems.helm import post_renderer

    match = _SOURCE.fullmatch(source)
    if not match:
        return {}

    release = post_renderer.Release(match[1], match[2], kubeconfig, context)
    return post_renderer.files(release, changes)


DEPLOYMENT_TOOLS = [
    DeploymentTool(
        _release,
        keeps=lambda obj: annotations_of(obj).get("helm.sh/resource-policy") == "keep",
        is_hook=lambda obj: "helm.sh/hook" in annotations_of(obj),
        package_format=PackageFormat(is_chart, render),
        fix_files=_fix_files,
        client=Lazy.part("pytest_k8sha.charts.client:Helm"),
        patch_field=lambda _: (
            "the kustomization.yaml of a post-renderer, if the chart has no values for these fields"
        ),
    )
]
