"""The version skew policy (https://kubernetes.io/releases/version-skew-policy/), once the API server is upgraded."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.owners import is_mirror_pod
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.versions import kubelet_minor, minor_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed

if TYPE_CHECKING:
    from pytest_k8sha.whatif.upgrade.plan import Upgrade

_LISTED = 3
_PROXY = "kube-proxy"
_CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


def violations(upgrade: Upgrade) -> Iterator[Finding]:
    """Yields whether the version of each component is supported with the upgraded API server.

    Nodes with the same version of a component share a result.
    """
    yield _step(upgrade.current, upgrade.target)
    kubelets = {name_of(node): kubelet_minor(node) for node in upgrade.snapshot["nodes"]}
    components: dict[tuple[str, int | None], list[str]] = defaultdict(list)
    mismatches: dict[tuple[int, int], list[str]] = defaultdict(list)
    for node, minor in kubelets.items():
        components["kubelet", minor].append(node)

    for component, minor, node in _in_pods(upgrade):
        components[component, minor].append(node)
        if (
            component == _PROXY
            and minor
            and (kubelet := kubelets.get(node))
            and abs(minor - kubelet) > _allowed_skew(minor)
        ):
            mismatches[minor, kubelet].append(node)

    for (component, minor), nodes in components.items():
        yield _against_api_server(upgrade, component, minor, listed(sorted(nodes), _LISTED))

    for (proxy, kubelet), nodes in mismatches.items():
        names = listed(sorted(nodes), _LISTED)
        text = f"it runs with kubelet 1.{kubelet} on {names}; the limit is {_allowed_skew(proxy)} versions apart"
        remedy = f"upgrade the older of the two, at most to 1.{upgrade.current}; drain a node before its kubelet"
        subject = ObjectRef.for_name(f"{_PROXY} 1.{proxy}")
        yield Finding.failed(subject, text, remedy=remedy, code=f"proxy-kubelet-skew:1.{kubelet}")

    for component in sorted({_PROXY, *_CONTROL_PLANE[1:]} - {name for name, _ in components}):
        yield Finding.skipped(
            component, "it has no pod in kube-system, so its version is not checked"
        )


def _step(current: int, target: int) -> Finding:
    subject = ObjectRef.for_name("the control plane")
    step = f"from 1.{current} to 1.{target}"
    if target > current + 1:
        remedy = f"upgrade one minor version at a time; check the first step with --upgrade 1.{current + 1}"
        text = f"it cannot go {step} in one step"
        return Finding.failed(subject, text, remedy=remedy, code="skips-minor-version")

    return Finding.passed(subject, f"it goes {step}")


def _in_pods(upgrade: Upgrade) -> Iterator[tuple[str, int | None, str]]:
    """Yields the name, minor version and node of each Kubernetes component that runs as a pod in kube-system.

    Other namespaces may hold the control planes of other clusters.
    """
    for pod in upgrade.snapshot["pods"]:
        node = pod["spec"].get("nodeName")
        if pod["metadata"].get("namespace") != "kube-system" or not node or is_terminated(pod):
            continue

        possible = {_PROXY, *_CONTROL_PLANE} if is_mirror_pod(pod) else {_PROXY}
        for container in long_running(pod["spec"]):
            image = image_of(container)
            name = image.base_name.removesuffix("-amd64").removesuffix("-arm64")
            for component in possible & {name, container["name"]}:
                yield component, minor_of(image.tag), node


def _allowed_skew(minor: int) -> int:
    """Returns how many minor versions a kubelet or kube-proxy of this version may be behind."""
    return 3 if minor >= 25 else 2


def _against_api_server(upgrade: Upgrade, component: str, minor: int | None, nodes: str) -> Finding:
    if minor is None:
        return Finding.inconclusive(
            ObjectRef.for_name(component), f"its version on {nodes} is unknown"
        )

    subject = ObjectRef.for_name(f"{component} 1.{minor}")
    current = upgrade.current
    target = upgrade.target
    # During an upgrade, the API servers of one cluster may be one minor version apart.
    if minor > current + (component == "kube-apiserver"):
        text = f"on {nodes}, it is newer than the API server, which has 1.{current}"
        remedy = "finish the upgrade of all API servers before that of other components"
        return Finding.failed(subject, text, remedy=remedy, code="newer-than-api-server")

    allowed = _allowed_skew(minor)
    if component in _CONTROL_PLANE:  # they follow each step of the API server
        allowed = 1
        target = min(target, current + 1)

    if target - minor <= allowed:
        return Finding.passed(
            subject, f"on {nodes}, it is supported with an API server of 1.{target}"
        )

    drain = "; drain each node first" if component == "kubelet" else ""
    text = f"on {nodes}, it would be {target - minor} minor versions behind 1.{target}; the limit is {allowed}"
    remedy = f"upgrade it to 1.{current} before the control plane is upgraded, and again after each step{drain}"
    return Finding.failed(subject, text, remedy=remedy, code="too-old")
