"""The rules for the specs of Cluster API's objects, in v1beta1 and v1beta2, in manifests and on a cluster."""

import re
from collections.abc import Iterator
from typing import Any

from pytest_k8sha.core.kubernetes.quantity import scaled
from pytest_k8sha.core.kubernetes.selectors import required_labels
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.extension import (
    Finding,
    LintRules,
    Object,
    Scope,
    lint_rule,
    name_of,
    selects,
    value_at,
)
from pytest_k8sha.lint.declarations import by_kind
from pytest_k8sha.lint.for_systems.guest_rules import (
    FRAGILE,
    NOT_CONFINED,
    UNUSABLE,
    at,
    overlapping_ranges,
)
from pytest_k8sha.systems.cluster_api import CONTROL_PLANE_GROUP, GROUP

CLUSTER, WORKERS, HEALTH_CHECK = (
    (GROUP, kind) for kind in ("Cluster", "MachineDeployment", "MachineHealthCheck")
)
CONTROL_PLANE = (CONTROL_PLANE_GROUP, "KubeadmControlPlane")
CLUSTER_NAME = f"{GROUP}/cluster-name"
DEPLOYMENT_NAME = f"{GROUP}/deployment-name"
PAUSED = f"{GROUP}/paused"
_KUBEADM = "spec.kubeadmConfigSpec.clusterConfiguration"
_ROLLOUT = ("spec.rollout.strategy", "spec.rolloutStrategy", "spec.strategy")


def _first(obj: Object, *paths: str) -> tuple[str, Any]:
    """Returns the first of several paths that has a value, and that value. The API versions name fields differently."""
    return next(
        ((path, value_at(obj, path)) for path in paths if value_at(obj, path) is not None),
        (paths[0], None),
    )


def _siblings(obj: Object, scope: Scope, kind: tuple[str, str]) -> dict[str, Object]:
    return scope.by_name(*kind, obj["metadata"]["namespace"])


def _argument(control_plane: Object, name: str) -> str:
    """Returns an extra argument of the API server. ``extraArgs`` is a mapping, or a list of names and values."""
    arguments = value_at(control_plane, f"{_KUBEADM}.apiServer.extraArgs") or {}
    if not isinstance(arguments, dict):
        arguments = {entry["name"]: entry.get("value") for entry in arguments}
    return str(arguments.get(name) or "")


def _lasting_remedy(obj: Object, remedy: str) -> str:
    """Returns a remedy that says where to make the change, so that it lasts.

    Cluster API reverts a change to an object that it generates from a ClusterClass.
    """
    is_generated = f"topology.{GROUP}/owned" in (obj["metadata"].get("labels") or {})
    if not is_generated:
        return remedy
    return f"in the spec.topology of its Cluster or in the ClusterClass, {remedy}"


def machine_labels(workers: Object) -> dict[str, str]:
    """Returns the labels of a MachineDeployment's Machines, with those that Cluster API adds."""
    added = {CLUSTER_NAME: workers["spec"]["clusterName"], DEPLOYMENT_NAME: name_of(workers)}
    return {**added, **(value_at(workers, "spec.template.metadata.labels") or {})}


def covers(health_check: Object, workers: Object) -> bool:
    """Returns whether a MachineHealthCheck selects the Machines of a MachineDeployment."""
    same_cluster = health_check["spec"]["clusterName"] == workers["spec"]["clusterName"]
    return same_cluster and selects(health_check["spec"].get("selector"), machine_labels(workers))


@lint_rule(NOT_CONFINED, kinds=[CLUSTER])
def _shared_parts(cluster: Object, scope: Scope) -> Iterator[Finding]:
    """Finds another Cluster with the same control plane or infrastructure object."""
    for path in ("spec.controlPlaneRef", "spec.infrastructureRef"):
        ours = [value_at(cluster, f"{path}.kind"), value_at(cluster, f"{path}.name")]
        for other in _siblings(cluster, scope, CLUSTER).values():
            theirs = [value_at(other, f"{path}.kind"), value_at(other, f"{path}.name")]
            if other is not cluster and all(ours) and ours == theirs:
                message = f"Cluster {name_of(other)} refers to the same {' '.join(ours)}"
                yield NOT_CONFINED.failed(
                    f"shared:{path}", at(cluster, path), message, "give each Cluster its own"
                )


@lint_rule(NOT_CONFINED, kinds=[CLUSTER])
def _shared_endpoint(cluster: Object, scope: Scope) -> Iterator[Finding]:
    path = "spec.controlPlaneEndpoint"
    endpoint = value_at(cluster, path) or {}
    if endpoint.get("host") and "$" not in str(endpoint):
        others = (other for other in scope.objects(*CLUSTER) if other is not cluster)
        rival = next((other for other in others if value_at(other, path) == endpoint), None)
        if rival:
            message = f"Cluster {name_of(rival)} has the same address for its API server"
            yield NOT_CONFINED.failed(
                f"shared:{path}", at(cluster, path), message, "create each Cluster with its own"
            )


@lint_rule(NOT_CONFINED, kinds=[CONTROL_PLANE])
def _shared_etcd(control_plane: Object, scope: Scope) -> Iterator[Finding]:
    path = f"{_KUBEADM}.etcd.external.endpoints"
    for other in scope.objects(*CONTROL_PLANE):
        shared = {*(value_at(control_plane, path) or ())} & {*(value_at(other, path) or ())}
        prefixes = {_argument(obj, "etcd-prefix") or "/registry" for obj in (control_plane, other)}
        # A loopback address, a Service name or a variable may lead to another etcd in each cluster.
        is_remote = any(
            not re.search(r"//(localhost|127\.|\[::1])|\.svc\b|\$", endpoint) for endpoint in shared
        )
        if other is not control_plane and is_remote and len(prefixes) == 1:
            message = f"KubeadmControlPlane {name_of(other)} has the same etcd and prefix, so both serve the same data"
            remedy = "create each cluster with its own etcd"
            yield NOT_CONFINED.failed("shared-etcd", at(control_plane, path), message, remedy)


@lint_rule(NOT_CONFINED, kinds=[CONTROL_PLANE])
def _authorization(control_plane: Object, _: Scope) -> Iterator[Finding]:
    if "AlwaysAllow" in _argument(control_plane, "authorization-mode"):
        message = (
            "with the authorization mode AlwaysAllow, every user of the guest is its administrator"
        )
        remedy = (
            f"bind the users to roles, then {_lasting_remedy(control_plane, 'remove the argument')}"
        )
        yield NOT_CONFINED.failed(
            "always-allow", at(control_plane, f"{_KUBEADM}.apiServer"), message, remedy
        )


@lint_rule(UNUSABLE, FRAGILE, kinds=[CLUSTER])
def _cluster(cluster: Object, _: Scope) -> Iterator[Finding]:
    """Finds overlapping address ranges, a control plane of one machine, and a paused Cluster."""
    pods, services = (
        value_at(cluster, f"spec.clusterNetwork.{key}.cidrBlocks") or []
        for key in ("pods", "services")
    )
    if "$" not in f"{pods}{services}":
        yield from overlapping_ranges(at(cluster, "spec.clusterNetwork"), pods, services)

    path = "spec.topology.controlPlane.replicas"
    if value_at(cluster, path) == 1:
        yield FRAGILE.failed(
            "one-replica", at(cluster, path), "its control plane has 1 machine", f"set {path}: 3"
        )

    if value_at(cluster, "spec.paused") is True:
        message = "it is paused, so no machine is replaced"
        remedy = "after the maintenance, set spec.paused: false"
        yield FRAGILE.failed("paused", at(cluster, "spec.paused"), message, remedy)


@lint_rule(FRAGILE, kinds=[CLUSTER, CONTROL_PLANE, WORKERS, HEALTH_CHECK])
def _paused(obj: Object, _: Scope) -> Iterator[Finding]:
    if PAUSED in (obj["metadata"].get("annotations") or {}):
        message = "its controller ignores it"
        remedy = f"after the maintenance, remove the annotation {PAUSED}"
        yield FRAGILE.failed(
            "paused", at(obj, "metadata.annotations"), f"it is paused, so {message}", remedy
        )


@lint_rule(UNUSABLE, FRAGILE, kinds=[CONTROL_PLANE])
def _control_plane(control_plane: Object, _: Scope) -> Iterator[Finding]:
    """Checks that a control plane has enough machines for the quorum of etcd, also during a rollout."""
    replicas = control_plane["spec"].get("replicas", 1)
    location = at(control_plane, "spec.replicas")
    if not isinstance(replicas, int):  # a variable of a template
        return
    if replicas == 1:
        remedy = _lasting_remedy(control_plane, "set the control plane's replicas: 3")
        yield FRAGILE.failed("one-replica", location, "the control plane has 1 machine", remedy)
    elif replicas < 1 or (
        replicas % 2 == 0 and not value_at(control_plane, f"{_KUBEADM}.etcd.external")
    ):
        message = f"it has {replicas} machines, but an etcd on those machines needs an odd number"
        yield UNUSABLE.failed(
            "even-replicas", location, message, f"set spec.replicas: {max(replicas + 1, 3)}"
        )

    path, surge = _first(
        control_plane, *(f"{rollout}.rollingUpdate.maxSurge" for rollout in _ROLLOUT)
    )
    if surge == 0 and replicas < 3:
        message = "a rollout that removes a machine first needs 3 machines"
        yield UNUSABLE.failed("no-surge", at(control_plane, path), message, f"set {path}: 1")


@lint_rule(UNUSABLE, FRAGILE, kinds=[WORKERS])
def _workers(workers: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a MachineDeployment that contradicts itself, cannot roll out, or is newer than its control plane."""
    name = workers["spec"]["clusterName"]
    path = "spec.template.spec.clusterName"
    if value_at(workers, path) not in {None, name}:
        message = f"its template belongs to another cluster than {name}"
        yield UNUSABLE.failed("other-cluster", at(workers, path), message, f"set {path}: {name}")

    if not selects(workers["spec"].get("selector") or {}, machine_labels(workers)):
        message = "its selector does not match its template"
        remedy = "add the labels to spec.template.metadata.labels"
        yield UNUSABLE.failed("selector-mismatch", at(workers, "spec.selector"), message, remedy)

    path, update = _first(workers, *(f"{rollout}.rollingUpdate" for rollout in _ROLLOUT))
    if update and (update.get("maxSurge"), update.get("maxUnavailable", 0)) == (0, 0):
        message = "with maxSurge and maxUnavailable at 0, no machine can be replaced"
        yield UNUSABLE.failed("no-surge", at(workers, path), message, "set maxSurge: 1")

    reference = value_at(_siblings(workers, scope, CLUSTER).get(name), "spec.controlPlaneRef.name")
    version = value_at(_siblings(workers, scope, CONTROL_PLANE).get(reference), "spec.version")
    path = "spec.template.spec.version"
    control_plane_minor = minor_of(version or "")
    workers_minor = minor_of(value_at(workers, path) or "")
    if control_plane_minor and workers_minor and workers_minor > control_plane_minor:
        message = f"its machines are newer than the control plane, which has {version}, so none is created"
        yield FRAGILE.failed(
            "version-skew", at(workers, path), message, "upgrade the control plane first"
        )


@lint_rule(UNUSABLE, FRAGILE, kinds=[HEALTH_CHECK])
def _health_check(health_check: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a MachineHealthCheck with an invalid selector, or with a limit that allows no repair."""
    name = health_check["spec"]["clusterName"]
    selector = health_check["spec"].get("selector") or {}
    if not any(selector.values()) or required_labels(selector).get(CLUSTER_NAME, name) != name:
        message = "its selector is empty, or names another cluster"
        remedy = f"select machines of {name} by label"
        yield UNUSABLE.failed(
            "invalid-selector", at(health_check, "spec.selector"), message, remedy
        )

    path, limit = _first(
        health_check, "spec.remediation.triggerIf.unhealthyLessThanOrEqualTo", "spec.maxUnhealthy"
    )
    _, unhealthy_range = _first(
        health_check, "spec.remediation.triggerIf.unhealthyInRange", "spec.unhealthyRange"
    )
    if unhealthy_range:
        return  # the range takes precedence

    machines = value_at(health_check, "status.expectedMachines")
    if machines is None and (workers := required_labels(selector).get(DEPLOYMENT_NAME)):
        machines = value_at(_siblings(health_check, scope, WORKERS).get(workers), "spec.replicas")

    is_percentage = (
        bool(re.fullmatch(r"\d+%", str(limit))) and isinstance(machines, int) and machines > 0
    )
    if limit in {0, "0%"} or (is_percentage and scaled(limit, machines, up=False) == 0):
        share = f" of {machines} machines, rounded down," if is_percentage else ""
        message = f"it repairs only while at most {limit}{share} are unhealthy, so it never repairs a machine"
        remedy = _lasting_remedy(
            health_check, f"set the health check's {path.removeprefix('spec.')}: 1"
        )
        yield FRAGILE.failed("never-repairs", at(health_check, path), message, remedy)


ISOLATION = by_kind(_shared_parts, _shared_endpoint, _shared_etcd, _authorization)
AVAILABILITY = by_kind(_cluster, _paused, _control_plane, _workers, _health_check)
LINT_RULES = [LintRules.of(__name__)]
