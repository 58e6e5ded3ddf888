"""Generates a first test: the repository's workloads start, and respond to the requests of their own probes."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from pytest_k8sha.cli.project.repository import workloads
from pytest_k8sha.clusters.kube.normalize import built_in
from pytest_k8sha.core.kubernetes.objects import Object, labels_of
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.kubernetes.ports import port_number, target_port_number
from pytest_k8sha.core.kubernetes.selectors import covers

MAX_INLINE = 100
"""The maximum length of a list that is written on one line."""
PROBES = ("readinessProbe", "startupProbe", "livenessProbe")


@dataclass(frozen=True)
class Request:
    """An HTTP request of a kubelet probe, which the service must answer."""

    reference: str
    port: int | str
    path: str
    namespace: str


def compose(sources: Sequence[str], objects: list[Object], tags: Mapping[str, str]) -> str:
    """Returns the source of a test module. ``sources`` are the paths to apply, relative to that module. ``tags`` maps
    image names in the manifests to the images that are built locally."""
    requests = list(_requests(objects))
    lines = ['"""The service on a real cluster, as the repository describes it."""', ""]
    if requests:
        lines += ["import urllib.request", ""]

    if tags:
        lines.append(
            "# Image in the manifests: the one that pytest.ini builds from this repository."
        )
        lines.append("IMAGES = {")
        for image, tag in tags.items():
            lines.append(f"    {_literal(image)}: {_literal(tag)},")
        lines += ["}", ""]

    verb = "answers" if requests else "starts"
    images = ", images=IMAGES" if tags else ""
    lines += ["", f"def test_the_service_{verb}(cluster, apply):"]
    lines.append(f"    apply({_applied(sources, objects)}{images})")

    for manifest in workloads(objects):
        metadata = manifest["metadata"]
        name = _literal(f"{manifest['kind'].lower()}/{metadata['name']}")
        namespace = _namespace_argument(metadata.get("namespace", ""))
        lines.append(f"    cluster.wait({name}{namespace})")

    for request in requests:
        port = f", {_literal(request.port)}" if request.port else ""
        namespace = _namespace_argument(request.namespace)
        lines += [
            f"    with cluster.forward({_literal(request.reference)}{port}{namespace}) as url:",
            f"        assert urllib.request.urlopen(url + {_literal(request.path)}).status < 400",
        ]
    return "\n".join(lines) + "\n"


def of_image(name: str, tag: str) -> str:
    """Returns the source of a test module for a repository with a Dockerfile and no manifest."""
    return f'''"""The image of this repository, as a pod on a real cluster."""

POD = {{
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {{"name": {_literal(name)}}},
    "spec": {{"containers": [{{"name": {_literal(name)}, "image": {_literal(tag)}}}]}},
}}


def test_the_image_starts(cluster, apply):
    apply(POD)
    cluster.wait({_literal(f"pod/{name}")})
'''


def _literal(value: object) -> str:
    """Formats a value as Python source. JSON serves for the strings, numbers and mappings that occur here."""
    return json.dumps(value, ensure_ascii=False)


def _namespace_argument(namespace: str) -> str:
    return f", namespace={_literal(namespace)}" if namespace else ""


def _applied(sources: Sequence[str], objects: list[Object]) -> str:
    """Returns the sources, preceded by the namespaces that their objects need and a new cluster lacks."""
    declared = {
        manifest["metadata"]["name"] for manifest in objects if built_in(manifest) == "Namespace"
    }
    needed = {manifest["metadata"].get("namespace") or "default" for manifest in objects}
    missing = sorted(needed - declared - {"default", "kube-system", "kube-public"})
    namespaces = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in missing
    ]
    items = [_literal(item) for item in (*namespaces, *sources)]
    if len(items) == 1:
        return items[0]

    together = ", ".join(items)
    if len(together) < MAX_INLINE:
        return f"[{together}]"

    rows = "".join(f"        {item},\n" for item in items)
    return f"[\n{rows}    ]"


def _requests(objects: list[Object]) -> Iterator[Request]:
    """Yields a request for each workload with a plain HTTP probe. Skips probes with headers, which may be required."""
    for manifest in workloads(objects):
        template = template_of(manifest)
        probe = _first_http_probe(template)
        if probe is None:
            continue

        container, get = probe
        is_http = get.get("scheme", "HTTP") == "HTTP"
        if is_http and not get.get("httpHeaders") and not get.get("host"):
            yield _request(objects, manifest, template, container, get)


def _first_http_probe(template: Object) -> tuple[Object, Object] | None:
    """Returns the first container that has an HTTP probe, and the ``httpGet`` of that probe."""
    spec = template.get("spec") or {}
    for container in spec.get("containers") or []:
        for name in PROBES:
            probe = container.get(name) or {}
            if probe.get("httpGet"):
                return container, probe["httpGet"]
    return None


def _request(
    objects: list[Object],
    manifest: Object,
    template: Object,
    container: Object,
    get: Object,
) -> Request:
    """Returns a request through a Service that routes to the probed port, else to the workload itself."""
    meta = manifest["metadata"]
    namespace = meta.get("namespace", "")
    labels = labels_of(template)
    # A probe and a Service may each give the port by its name or by its number.
    probed: int | str = port_number(container, get["port"]) or get["port"]
    path = "/" + get.get("path", "/").lstrip("/")
    for service in objects:
        selector = (
            (service.get("spec") or {}).get("selector") if built_in(service) == "Service" else None
        )
        if service["metadata"].get("namespace", "") != namespace or not covers(selector, labels):
            continue

        ports = service["spec"].get("ports") or []
        for port in ports:
            if target_port_number(port, template["spec"]) == probed:
                number = (
                    port["port"] if len(ports) > 1 else 0
                )  # 0: the test need not name the only port
                return Request(f"service/{service['metadata']['name']}", number, path, namespace)

    return Request(f"{manifest['kind'].lower()}/{meta['name']}", probed, path, namespace)
