"""The lint rules that network add-ons share, and how their checks apply the same rules to a cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes import taints
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.rollouts import update_limits
from pytest_k8sha.core.text import noun_for
from pytest_k8sha.lint.containers.pods import PROBES, Container, Pod, Scope
from pytest_k8sha.lint.engine.finding import FieldPath, Rule, Severity
from pytest_k8sha.lint.live.verdicts import is_error

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object


REJECTED = Rule(
    "LNT-045",
    "error",
    "A setting that the network add-on rejects",
    "The agents do not start, or the object is not accepted. Running agents fail only at their next restart.",
    "correct the setting",
)
NO_EFFECT = Rule(
    "LNT-046",
    "warning",
    "A setting of the network add-on that has no effect",
    "The add-on starts without an error, and runs with its defaults.",
    "use the setting that the add-on reads",
)
NEVER_READY = Rule(
    "LNT-047",
    "error",
    "A pod of the network add-on that cannot become ready",
    "Nodes without a ready network add-on run no pods.",
    "correct the pod template",
)
NOT_REDUNDANT = Rule(
    "LNT-048",
    "warning",
    "A component of the network add-on that does not tolerate a loss or an update",
    "While it is down, new nodes, pods or policies wait for it.",
    "run several replicas, and let an update replace one at a time",
)
BAD_POOL = Rule(
    "LNT-049",
    "error",
    "An address pool that cannot be used",
    "New pods get no address, or one that is already in use.",
    "correct the pool",
)
NO_ROUTES = Rule(
    "LNT-050",
    "error",
    "A routing configuration that distributes no routes",
    "Pods on different nodes cannot reach each other, or Services cannot be reached from outside.",
    "correct the peers or the encapsulation",
)
INVALID_POLICY = Rule(
    "LNT-051",
    "error",
    "A policy that the network add-on rejects",
    "The add-on ignores the whole policy, although the API server may accept it.",
    "correct the rule",
)
UNUSED_POLICY = Rule(
    "LNT-052",
    "warning",
    "A policy of the network add-on, or a part of one, that matches nothing",
    "The pods that it was written for are not protected, or not allowed.",
    "correct the selector",
)
NOT_SHARED = Rule(
    "LNT-053",
    "error",
    "A cluster or a Service that cannot take part in a mesh of clusters",
    "Requests stay in their own cluster, and fail when its pods do.",
    "correct the name, the ID or the annotation",
)

LOOPBACK = ("localhost", "127.0.0.1", "::1")
RELEASE_KINDS = (("helm.toolkit.fluxcd.io", "HelmRelease"), ("argoproj.io", "Application"))
INLINE_VALUES = {
    "spec.chart.spec.chart": "spec.values",
    "spec.source.chart": "spec.source.helm.valuesObject",
}
"""The fields in which releases name their chart, each with the field of its values."""


class ClusterScope(Scope):
    """The objects of a cluster, of the ``kinds`` that a check may read. Unlike manifests, it shows what is missing.
    Of the ConfigMaps, it has only those with the name ``config_map``."""

    def __init__(
        self, cluster: ConnectedCluster, kinds: Collection[str], config_map: str = ""
    ) -> None:
        @cache
        def objects(group: str, kind: str) -> list[Object]:
            if kind == "ConfigMap" and config_map:
                return cluster.resource("v1", kind).list(fields=f"metadata.name={config_map}")

            served = next(
                (each for each in cluster.kinds if (each.group, each.kind) == (group, kind)), None
            )
            if served and kind in kinds:
                return cluster.resource(served.api_version, kind).list()
            return []

        super().__init__(objects)


def is_cluster(scope: Scope) -> bool:
    return isinstance(scope, ClusterScope)


def certainty(scope: Scope) -> Severity:
    """Returns the severity of a mistake that depends on a missing object, which may be in other manifests."""
    return "error" if is_cluster(scope) else "warning"


def is_error_or_unused(mistake: Finding) -> bool:
    """Whether a mistake in a policy fails it on a cluster, where all the pods that it could select are known."""
    return is_error(mistake) or mistake.rule == UNUSED_POLICY.id


def value_of(at: FieldPath) -> Any:
    """Returns the value at a location whose path has only keys; None if there is none."""
    if not at.path:
        return at.obj
    return value_at(at.obj, ".".join(map(str, at.path)))


def inline_values(release: Object, chart: str) -> Iterator[FieldPath]:
    """Yields the location of the Helm values in a release, if it installs this chart."""
    for name, values in INLINE_VALUES.items():
        if value_at(release, name) == chart and isinstance(value_at(release, values), dict):
            yield FieldPath(release, tuple(values.split(".")))


def container_of(workload: Object, scope: Scope, name: str) -> Container | None:
    """Returns a container of a Deployment or DaemonSet by its name."""
    if any(
        container["name"] == name
        for container in value_at(workload, "spec.template.spec.containers") or ()
    ):
        return next(
            c
            for c in Pod(FieldPath(workload, ("spec", "template")), scope).containers
            if c.name == name
        )
    return None


def probe_mistakes(container: Container, port: int | None, *, loopback: bool) -> Iterator[Finding]:
    """Compares the HTTP probes with the program's health endpoint. ``port`` is None if it is unknown."""
    for role in PROBES:
        request = value_at(container.spec, f"{role}.httpGet") or {}
        at = container.location / role / "httpGet"
        if port and isinstance(request.get("port"), int) and request["port"] != port:
            message = (
                f"its {role} asks port {request['port']}, but the health endpoint is on port {port}"
            )
            yield NEVER_READY.failed(
                f"wrong-probe-port:{role}", at / "port", message, f"set the port to {port}"
            )

        if request and loopback and not request.get("host"):
            message = f"its {role} goes to the pod's address, but the health endpoint listens only on loopback"
            yield NEVER_READY.failed(
                f"probe-not-on-loopback:{role}", at, message, "set httpGet.host to 127.0.0.1"
            )


def deployment_mistakes(pod: Pod, need: str) -> Iterator[Finding]:
    """Checks a Deployment that the agents depend on. ``need`` says how, such as ``wait for it``."""
    at = pod.location / "spec"
    if not pod.spec.get("hostNetwork"):
        message = f"it needs the pod network, but the agents that provide that network {need}"
        yield NEVER_READY.failed("no-host-network", at, message, "set hostNetwork: true", "warning")

    new_node = {"spec": {"taints": [{"key": taints.NOT_READY, "effect": "NoSchedule"}]}}
    if not taints.admits(new_node, pod.spec.get("tolerations") or ()):
        message = f"it cannot be scheduled on a new cluster: no node is ready before the agents are, and they {need}"
        remedy = f"add a toleration with key: {taints.NOT_READY} and operator: Exists"
        yield NEVER_READY.failed(
            "not-ready-not-tolerated", at / "tolerations", message, remedy, "warning"
        )

    if _update_needs_spare_node(pod):
        nodes = noun_for(pod.replicas, "node")
        message = (
            "an update stops no replica before a new one is ready, and each needs its own node, so it never ends "
            f"on a cluster with {pod.replicas} eligible {nodes}"
        )
        at = FieldPath(pod.owner, ("spec", "replicas"))
        remedy = "set spec.strategy.rollingUpdate.maxUnavailable to 1"
        yield NOT_REDUNDANT.failed("update-needs-spare-node", at, message, remedy)


def _update_needs_spare_node(pod: Pod) -> bool:
    """Whether a rolling update of pods on the host network must start a new pod before it stops an old one."""
    strategy = value_at(pod.owner, "spec.strategy") or {}
    is_rolling = strategy.get("type", "RollingUpdate") == "RollingUpdate"
    if not is_rolling or not pod.spec.get("hostNetwork") or not pod.replicas:
        return False
    return not update_limits(strategy.get("rollingUpdate"), pod.replicas).unavailable


def unknown_fields(
    fields: Object, allowed: Collection[str], at: FieldPath, rule: Rule
) -> Iterator[Finding]:
    """Reports the fields of a mapping that are not ``allowed``.

    On a cluster, the API server has removed them. A later release may add a field, so these are warnings.
    """
    for name in fields:
        if name not in allowed:
            remedy = f"remove it, or use one of {', '.join(sorted(allowed))}"
            yield rule.failed(
                f"unknown-field:{name}",
                at / name,
                f"there is no field {name} here",
                remedy,
                "warning",
            )
