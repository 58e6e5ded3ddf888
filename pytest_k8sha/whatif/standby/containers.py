"""Compares what the containers of a standby run with what is known to work in the primary.

Arguments and the values of variables are not compared, because they tell an application its role and its region.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import data_keys_of
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.workloads.pod_references import references
from pytest_k8sha.models.workloads.state import is_database

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.standbys import WorkloadPair
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.standby.model import ClusterView

_PROBES = ("startupProbe", "readinessProbe", "livenessProbe")
_PROBE_HANDLERS = ("exec", "grpc", "httpGet", "tcpSocket")


def differences(pair: WorkloadPair, primary: ClusterView, standby: ClusterView) -> Iterator[str]:
    """Describes each difference, without its values. A copy runs no container that could show its effect."""
    if pair.doubt:
        return  # it may be another application
    if is_database(pair.primary):
        return  # a replica is set up differently, and its replication is judged instead

    containers = {container["name"]: container for container in all_containers(pair.standby.pod)}
    for original in all_containers(pair.primary.pod):
        name = original["name"]
        if name not in containers:
            yield f"it lacks the container {name}, which it has in {primary.name}"
            continue

        fields = list(_differing_fields(original, containers[name]))
        if fields:
            yield f"its container {name} differs from that in {primary.name}: {', '.join(fields)}"

    yield from _missing_keys(pair, primary, standby)


def _differing_fields(original: Object, container: Object) -> Iterator[str]:
    if _release(original) != _release(container):
        yield "image"
    if original.get("command") != container.get("command"):
        yield "command"

    for probe in _PROBES:
        if probe in container and _handler(container[probe]) != _handler(original.get(probe, {})):
            yield probe

    missing_variables = _variables(original) - _variables(container)
    if missing_variables:
        yield f"no variable {listed(sorted(missing_variables))}"


def _release(container: Object) -> tuple[str, str]:
    """Leaves out the registry, since a standby often has a mirror of its own."""
    image = image_of(container)
    return image.base_name, image.tag or image.digest


def _handler(probe: Object) -> list[object]:
    return [probe.get(handler) for handler in _PROBE_HANDLERS]


def _variables(container: Object) -> set[str]:
    return {variable["name"] for variable in container.get("env") or ()}


def _missing_keys(pair: WorkloadPair, primary: ClusterView, standby: ClusterView) -> Iterator[str]:
    """A pod starts without a key of an object that it takes as a whole, so only its application would notice."""
    for kind, name, key in references(pair.standby.pod):
        if key or kind not in {"ConfigMap", "Secret"}:
            continue

        try:
            original = primary.lookup.find(kind, name, pair.primary.namespace)
            counterpart = standby.lookup.find(kind, name, pair.standby.namespace)
        except Inconclusive as error:
            yield f"the keys of {kind} {name} were not compared: {error}"
            continue

        if not original or not counterpart:
            continue

        missing = set(data_keys_of(original)).difference(data_keys_of(counterpart))
        if missing:
            keys = listed(sorted(missing))
            yield f"{kind} {name} lacks the key {keys}, which it has in {primary.name}"
