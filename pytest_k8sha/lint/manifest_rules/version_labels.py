"""The rule for a label that changes with each release, in a field that must stay the same."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.rollouts import uses_recreate
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Scope

VERSION_LABEL = Rule(
    "LNT-122",
    "warning",
    "A chart or application version in a selector or a claim template",
    "The selector and the claim templates of a workload are immutable, so the API server refuses the next version. A "
    "Service that selects the version drops all old pods before a new one is ready. The rule finds a value such as "
    "`1.2`, `web-1.2.3` or a commit hash in `helm.sh/chart`, `chart` and `app.kubernetes.io/version`, and in any "
    "other label that has the version of the chart, the application or an image. It accepts a track such as `version: "
    "v1`, a workload with the version in its name, and selectors that tell two versions of a workload apart.",
    "remove the label from this field. That is itself a change to an immutable field: where the workload is installed, "
    "delete it with `kubectl delete --cascade=orphan`, which keeps its pods and claims, and then upgrade",
)
_SERVICE_REMEDY = "remove the label from the selector, which a Service allows at any time"

_WORKLOADS = [("apps", kind) for kind in ("Deployment", "StatefulSet", "DaemonSet")]
_CHART_LABELS = ("helm.sh/chart", "chart")
_APPLICATION_LABEL = "app.kubernetes.io/version"
_VERSION = re.compile(r"(?:^|[-_])v?(\d+\.\d+.*|[0-9a-f]{7,40})$")
"""Finds the version or commit in ``v1.2``, ``web-1.2.3`` and ``sha-1a2b3c4``. A value such as ``v1`` or ``stable``
names a track, which outlives its releases."""


@lint_rule(VERSION_LABEL, kinds=_WORKLOADS)
def workload_selector(workload: Object, scope: Scope) -> Iterator[Finding]:
    """Reports the versions in the selector of a workload."""
    for key, value, at in _selected_labels(workload):
        if _changes_in_place(key, value, workload) and not _tells_apart(key, workload, scope):
            message = f"its selector is immutable, but the label {key} changes with the version"
            yield VERSION_LABEL.failed(f"version-in-selector:{key}", at, message)


@lint_rule(VERSION_LABEL, kinds=[("apps", "StatefulSet")])
def claim_templates(workload: Object, _: Scope) -> Iterator[Finding]:
    """Reports the versions among the labels of a StatefulSet's claim templates."""
    templates = value_at(workload, "spec.volumeClaimTemplates") or ()
    for index, template in enumerate(templates):
        at = FieldPath(workload, ("spec", "volumeClaimTemplates", index, "metadata", "labels"))

        for key, value in labels_of(template).items():
            if _changes_in_place(key, value, workload):
                message = (
                    f"its claim template is immutable, but the label {key} changes with the version"
                )
                yield VERSION_LABEL.failed(f"version-in-claim-template:{key}", at / key, message)


@lint_rule(VERSION_LABEL, kinds=[("", "Service")])
def service_selector(service: Object, scope: Scope) -> Iterator[Finding]:
    """Reports the versions in the selector of a Service whose pods are replaced by a rolling update."""
    selector = value_at(service, "spec.selector") or {}
    for key, value in selector.items():
        version = _version_in(value)
        if not version or _is_named_after(service, version):
            continue

        selected = _with_pod_labels(selector, service, scope)
        if any(_rolls_to_next_version(key, workload, scope) for workload in selected):
            at = FieldPath(service, ("spec", "selector", key))
            message = (
                f"the label {key} of its selector changes with the version, "
                "so an upgrade leaves it without endpoints until a new pod is ready"
            )
            remedy = _service_remedy(selector, service, scope)
            yield VERSION_LABEL.failed(f"version-in-service:{key}", at, message, remedy)


def _service_remedy(selector: Mapping[str, str], service: Object, scope: Scope) -> str:
    """Removing the versions is enough only if the other labels select the same workloads."""
    constant = {key: value for key, value in selector.items() if not _version_in(value)}
    before = list(_with_pod_labels(selector, service, scope))
    if constant and list(_with_pod_labels(constant, service, scope)) == before:
        return _SERVICE_REMEDY
    return "replace the label in the selector with one that only these pods have, and that no upgrade changes"


def _selected_labels(workload: Object) -> Iterator[tuple[str, str, FieldPath]]:
    """Yields the key, the value and the field of each label that a workload's selector requires."""
    selector = value_at(workload, "spec.selector") or {}
    at = FieldPath(workload, ("spec", "selector"))

    labels = selector.get("matchLabels") or {}
    for key, value in labels.items():
        yield key, value, at / "matchLabels" / key

    for index, term in enumerate(selector.get("matchExpressions") or ()):
        values = term.get("values") or []
        if term["operator"] == "In" and len(values) == 1:
            yield term["key"], values[0], at / "matchExpressions" / index


def _rolls_to_next_version(key: str, workload: Object, scope: Scope) -> bool:
    """Whether pods with the old value of a label keep running while those with the next value start."""
    if uses_recreate(value_at(workload, "spec")):
        return False

    value = _pod_labels(workload)[key]
    return _changes_in_place(key, value, workload) and not _tells_apart(key, workload, scope)


def _changes_in_place(key: str, value: str, workload: Object) -> bool:
    """Whether the next release gives a label another value, and does so by updating this workload."""
    version = _version_in(value)
    if not version:
        return False

    # In both cases, the next release creates a new object.
    if _is_named_after(workload, version) or "helm.sh/hook" in annotations_of(workload):
        return False

    if key in {*_CHART_LABELS, _APPLICATION_LABEL}:
        return True

    # Under any other key, a version may be a constant, such as that of a protocol.
    return version in _released_versions(workload)


def _released_versions(workload: Object) -> set[str]:
    """Returns the versions of a workload's chart, application and images."""
    labels = {**labels_of(workload), **_pod_labels(workload)}
    values = [labels.get(key, "") for key in (*_CHART_LABELS, _APPLICATION_LABEL)]

    for container in value_at(workload, "spec.template.spec.containers") or ():
        values.append(image_of(container).tag)

    return {_version_in(value) for value in values}


def _tells_apart(key: str, workload: Object, scope: Scope) -> bool:
    """Whether only a version separates the pods of a workload from those of another one, such as its canary."""
    labels = _pod_labels(workload)
    constant = {name: value for name, value in labels.items() if not _version_in(value)}

    similar = _with_pod_labels(constant, workload, scope)
    return any(_pod_labels(other).get(key) != labels.get(key) for other in similar)


def _with_pod_labels(labels: Mapping[str, str], near: Object, scope: Scope) -> Iterator[Object]:
    """Yields the workloads in the namespace of ``near`` whose pods have all the labels."""
    namespace = near["metadata"].get("namespace", "")
    for group, kind in _WORKLOADS:
        for workload in scope.by_name(group, kind, namespace).values():
            if labels.items() <= _pod_labels(workload).items():
                yield workload


def _pod_labels(workload: Object) -> Mapping[str, str]:
    return value_at(workload, "spec.template.metadata.labels") or {}


def _version_in(value: str) -> str:
    match = _VERSION.search(value)
    return match[1] if match else ""


def _is_named_after(obj: Object, version: str) -> bool:
    """Whether the name has the version, with any separators, as in ``web-1-2-3``."""
    separators = r"[-._]"
    return re.sub(separators, "", version.lower()) in re.sub(separators, "", name_of(obj))
