"""The rules of ``k8sha lint`` for the flags of Thanos. AVL-CFG-001 applies their errors to a cluster's workloads."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core import durations
from pytest_k8sha.core.kubernetes.flags import flag_value
from pytest_k8sha.extension import FieldPath, Image, LintRules, Rule, lint_rule, value_at
from pytest_k8sha.lint.containers import settings
from pytest_k8sha.systems.prometheus.mistakes import OTHER_CLUSTER
from pytest_k8sha.systems.thanos import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.extension import Container, Finding
    from pytest_k8sha.lint.containers.settings import Setting

_IMAGE = Image(repositories=("quay.io/thanos/thanos", "thanosio/thanos", "bitnami/thanos"))

DOES_NOT_START = Rule(
    "LNT-074",
    "error",
    "Flags with which a component of Thanos does not start",
    "The container exits at once.",
    "correct the flags",
)
INCOMPLETE = Rule(
    "LNT-075",
    "warning",
    "Flags with which Thanos omits, duplicates or damages data",
    "Queries succeed, but their results are wrong.",
    "correct the flags",
    broken_warnings=("compactor-exits",),
)

REMOVED_IN = (0, 38)
REMOVED = {
    **dict.fromkeys(["store", "rule", "metadata", "exemplar", "target"], "endpoint"),
    "store-strict": "endpoint-strict",
}
"""The flags of ``thanos query`` that `REMOVED_IN` removed, with their replacements."""
# Each of these subcommands needs at least one of its flags.
_REQUIRED = {
    "store": ("objstore.config", "objstore.config-file"),
    "compact": ("objstore.config-file", "objstore.config"),
    "rule": ("query", "query.sd-files", "query.config", "query.config-file", "grpc-query-endpoint"),
}
# The age at which the compactor downsamples blocks of each resolution.
_MINIMUM_RETENTION = {"retention.resolution-raw": "40h", "retention.resolution-5m": "10d"}
# Captures the name and the namespace in "store:10901" or "store.monitoring.svc.cluster.local:10901".
_SERVICE = re.compile(r"([\w-]+)(?:\.([\w-]+)(?:\.svc(?:\.cluster\.local)?)?)?:\d+")


def _command_line(container: Container) -> tuple[str, list[Setting]]:
    """Returns the subcommand and its flags. The subcommand is empty if a script or a file gives the arguments."""
    arguments = [argument for argument, _ in container.command_line]
    if container.spec.get("command") and not (arguments and arguments.pop(0).endswith("thanos")):
        return "", []
    if not arguments or any(argument.startswith(("@", "$", "`")) for argument in arguments):
        return "", []

    return arguments[0], list(settings.flags(container))


@lint_rule(DOES_NOT_START, INCOMPLETE, images=_IMAGE.repositories)
def _mistakes(container: Container) -> Iterator[Finding]:
    command, flags = _command_line(container)
    names = {flag.name for flag in flags}
    at = container.location / ("args" if "args" in container.spec else "command")
    if command in _REQUIRED and names.isdisjoint(_REQUIRED[command]):
        required = "query" if command == "rule" else "objstore.config-file"
        yield DOES_NOT_START.failed(
            "missing-flag", at, f"thanos {command} needs --{required}", f"add --{required}"
        )

    if command == "query":
        yield from _query(container, flags, at)
    elif command == "compact":
        yield from _compact(container, flags, at)
    elif command == "receive" and "label" not in names and container.version >= (0, 18):
        remedy = 'add --label=receive_replica="$(POD_NAME)", and define the variable POD_NAME'
        yield DOES_NOT_START.failed(
            "missing-flag", at, "thanos receive needs an external label", remedy
        )
    elif command == "rule" and not any(name.startswith("alertmanagers.") for name in names):
        message = "it names no Alertmanager, so its alerts reach no receiver"
        remedy = "add --alertmanagers.url, unless it has only recording rules"
        yield INCOMPLETE.failed("no-alertmanager", at, message, remedy, "note")

    if command in {"rule", "receive"}:
        yield from _unquoted_labels(flags)


def _unquoted_labels(flags: list[Setting]) -> Iterator[Finding]:
    for flag in flags:
        # Accepts NAME="VALUE", NAME=`VALUE`, and a variable in place of the value or of the whole label.
        if flag.name == "label" and not re.fullmatch(r'[^=]+=(".*"|`.*`|\$.*)|\$.*', flag.value):
            message = "the value of --label is not in double quotes"
            remedy = 'write --label=NAME="VALUE"'
            yield DOES_NOT_START.failed("label-not-quoted", flag.at, message, remedy)


def _query(container: Container, flags: list[Setting], at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes in the flags of ``thanos query``."""
    yield from _removed_flag(container, flags)

    names = {flag.name for flag in flags}
    endpoint_flags = {"store", "store-strict", "endpoint", "endpoint-strict"}
    endpoints = [flag for flag in flags if flag.name in endpoint_flags]
    other_sources = ("endpoint-group", "endpoint.sd", "store.sd-f")
    if not endpoints and not any(name.startswith(other_sources) for name in names):
        message = "it has no endpoint, so every query is empty"
        yield INCOMPLETE.failed("no-endpoints", at, message, "add --endpoint")

    for flag in endpoints:
        yield from _endpoint_mistakes(container, flag)

    if len(endpoints) > 1 and "no-query.partial-response" not in names:
        message = "when an endpoint is lost, queries succeed without its data"
        remedy = "alert on absent(up{cluster=…}) for each cluster, in a group with partial_response_strategy: warn"
        yield INCOMPLETE.failed("partial-response", at, message, remedy, "note")

    replica_labels: set[str] = set()
    for flag in flags:
        if flag.name == "query.replica-label":
            replica_labels.update(flag.value.split(","))
    yield from _unmerged_components(container, replica_labels, at)
    yield from _unmerged_servers(container, replica_labels, at)


def _removed_flag(container: Container, flags: list[Setting]) -> Iterator[Finding]:
    removed = next((flag for flag in flags if flag.name in REMOVED), None)
    if not removed:
        return

    message = f"Thanos v0.38 removed --{removed.name}"
    remedy = f"write --{REMOVED[removed.name]}"
    if container.version >= REMOVED_IN:
        yield DOES_NOT_START.failed("removed-flag", removed.at, message, remedy)
    elif container.version >= (0, 24) or not container.version:
        # Older versions lack the replacement.
        message = f"{message}: an upgrade will fail"
        yield DOES_NOT_START.failed("removed-flag", removed.at, message, remedy, "warning")


def _endpoint_mistakes(container: Container, flag: Setting) -> Iterator[Finding]:
    """Yields at most one mistake in the address of an endpoint."""
    foreign_host = OTHER_CLUSTER.search(flag.value)
    address = _SERVICE.fullmatch(flag.value)
    if flag.value.startswith(("http://", "https://")):
        message = f"--{flag.name} takes a gRPC address, not a URL"
        remedy = "write HOST:PORT; the usual port is 10901"
        yield INCOMPLETE.failed("endpoint-is-url", flag.at, message, remedy, "error")
    elif flag.name.endswith("strict") and re.match(r"dns\w*\+", flag.value):
        message = f"--{flag.name} does not support DNS discovery"
        remedy = "write HOST:PORT, or use --endpoint"
        yield DOES_NOT_START.failed("strict-with-discovery", flag.at, message, remedy)
    elif foreign_host:
        message = f"Kubernetes does not resolve {foreign_host[0]}; it needs a DNS zone of your own"
        remedy = "use an address that its cluster exposes"
        yield INCOMPLETE.failed("unresolvable-address", flag.at, message, remedy)
    elif address:
        scope = container.pod.scope
        name = address[1]
        namespace = address[2] or container.pod.namespace
        service = scope.by_name("", "Service", namespace).get(name)
        if service and sum(pod.replicas for pod in scope.pods if pod.is_selected_by(service)) > 1:
            message = f"it connects to only one of the pods of Service {name}"
            remedy = f"make the Service headless, and write --endpoint=dns+{flag.value}"
            yield INCOMPLETE.failed("one-pod-of-service", flag.at, message, remedy)


def _unmerged_components(
    query: Container, replica_labels: set[str], at: FieldPath
) -> Iterator[Finding]:
    """Reports each Receive or Ruler in the namespace whose replicas differ in a label that is not merged."""
    has_variable = any("$" in label for label in replica_labels)  # it may stand for any label
    neighbors = [pod for pod in query.pod.scope.pods if pod.namespace == query.pod.namespace]
    for pod in neighbors:
        for source in pod.containers:
            labels = sorted(_labels_per_pod(source) - replica_labels)
            if labels and not has_variable:
                message = f"it does not merge the replicas of {pod.name} by {', '.join(labels)}, so sums count each"
                options = " ".join(f"--query.replica-label={label}" for label in labels)
                yield INCOMPLETE.failed("replica-label", at, message, f"add {options}")


def _unmerged_servers(
    query: Container, replica_labels: set[str], at: FieldPath
) -> Iterator[Finding]:
    """Reports each replicated Prometheus with a sidecar whose replica label is not merged."""
    for server in query.pod.scope.objects(GROUP, "Prometheus"):
        configured = value_at(server, "spec.replicaExternalLabelName")
        label = "prometheus_replica" if configured is None else str(configured)
        replicas = value_at(server, "spec.replicas")
        is_replicated = isinstance(replicas, int) and replicas > 1
        has_sidecar = value_at(server, "spec.thanos") is not None
        if is_replicated and has_sidecar and label and label not in replica_labels:
            message = f"it does not merge the replicas of Prometheus {server['metadata']['name']}, so sums count each"
            remedy = f"add --query.replica-label={label}"
            yield INCOMPLETE.failed("replica-label", at, message, remedy)


def _labels_per_pod(container: Container) -> set[str]:
    """Returns the external labels that tell the copies of a series apart."""
    if container.repository not in _IMAGE.repositories:
        return set()

    command, flags = _command_line(container)
    if container.pod.replicas <= 1 or command not in {"receive", "rule"}:
        return set()
    if command == "receive" and not _stores_copies(container, flags):
        return set()

    pod_names = []
    for name, variable in container.env.items():
        if value_at(variable, "valueFrom.fieldRef.fieldPath") == "metadata.name":
            pod_names.append(f"$({name})")

    labels = set()
    for flag in flags:
        if flag.name == "label" and any(reference in flag.value for reference in pod_names):
            labels.add(flag.value.partition("=")[0])
    return labels


def _stores_copies(receive: Container, flags: list[Setting]) -> bool:
    """Whether several pods of a Receive store the same series."""
    names = {flag.name for flag in flags}
    has_hashring = any(name.startswith("receive.hashrings") for name in names)
    if has_hashring and "receive.local-endpoint" not in names:
        return False  # a router stores nothing

    # A router sets the factor for its ingesters, so the flag may be in another pod.
    arguments: list[str] = []
    for pod in receive.pod.scope.pods:
        arguments.extend(" ".join(container.argv) for container in pod.containers)
    factors = [flag_value(line.split(), "--receive.replication-factor") for line in arguments]
    return any(re.match("[2-9]", factor) for factor in factors if factor)


def _seconds(period: str) -> float:
    """Returns the length of a period that may have weeks and years; 0 if it is invalid."""
    return durations.seconds(period) or 0


def _compact(container: Container, flags: list[Setting], at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes in the replicas and flags of ``thanos compact``."""
    names = {flag.name for flag in flags}
    pod = container.pod
    if pod.replicas > 1 and not any(name.startswith("selector.relabel-config") for name in names):
        message = f"{pod.replicas} compactors work on the same blocks, and create overlapping ones"
        yield INCOMPLETE.failed(
            "several-compactors", at, message, "set spec.replicas to 1", "error"
        )

    if not {"wait", "w"} & {*names} and not pod.is_job and not container.is_init:
        message = "thanos compact exits after one pass, so the container restarts again and again"
        yield INCOMPLETE.failed("compactor-exits", at, message, "add --wait")

    if "downsampling.disable" not in names:
        yield from _short_retention(container, flags)


def _short_retention(container: Container, flags: list[Setting]) -> Iterator[Finding]:
    """Reports a retention that deletes blocks before they are downsampled. A period of 0 keeps them forever."""
    periods = {
        flag.name: _seconds(flag.value) for flag in flags if flag.name.startswith("retention.")
    }
    for flag in flags:
        minimum = _MINIMUM_RETENTION.get(flag.name)
        if minimum and 0 < periods[flag.name] < _seconds(minimum):
            message = f"--{flag.name}={flag.value} deletes blocks before they are old enough to be downsampled"
            remedy = f"keep them for {minimum} or more, or add --downsampling.disable"
            if container.version >= (0, 25):
                yield DOES_NOT_START.failed("retention-too-short", flag.at, message, remedy)
            elif periods.get("retention.resolution-1h", 0) > periods[flag.name]:
                # It starts, and loses that data.
                yield INCOMPLETE.failed("retention-too-short", flag.at, message, remedy, "error")


LINT_RULES = [LintRules.of(__name__, images=[_IMAGE])]
