"""The rules of ``k8sha lint`` for the flags of Thanos. AVL-CFG-001 applies their errors to a cluster's workloads."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core import durations
from pytest_k8sha.extension import FieldPath, Image, LintRules, Rule, lint_rule, value_at
from pytest_k8sha.rules.lint.containers import settings
from pytest_k8sha.systems.prometheus.mistakes import OTHER_CLUSTER
from pytest_k8sha.systems.thanos import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.extension import Container, Finding
    from pytest_k8sha.rules.lint.containers.settings import Setting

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
_REQUIRED = {
    "store": ("objstore.config", "objstore.config-file"),
    "compact": ("objstore.config-file", "objstore.config"),
    "rule": ("query", "query.sd-files", "query.config", "query.config-file", "grpc-query-endpoint"),
}
_MINIMUM_RETENTION = {"retention.resolution-raw": "40h", "retention.resolution-5m": "10d"}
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

    for flag in flags if command in {"rule", "receive"} else ():
        if flag.name == "label" and not re.fullmatch(r'[^=]+=(".*"|`.*`|\$.*)|\$.*', flag.value):
            message = "the value of --label is not in double quotes"
            remedy = 'write --label=NAME="VALUE"'
            yield DOES_NOT_START.failed("label-not-quoted", flag.at, message, remedy)


def _query(container: Container, flags: list[Setting], at: FieldPath) -> Iterator[Finding]:
    names = {flag.name for flag in flags}
    pod = container.pod
    removed = next((flag for flag in flags if flag.name in REMOVED), None)
    if removed:
        message = f"Thanos v0.38 removed --{removed.name}"
        remedy = f"write --{REMOVED[removed.name]}"
        if container.version >= REMOVED_IN:
            yield DOES_NOT_START.failed("removed-flag", removed.at, message, remedy)
        elif container.version >= (0, 24) or not container.version:
            # older versions lack the replacement.
            message += ": an upgrade will fail"
            yield DOES_NOT_START.failed("removed-flag", removed.at, message, remedy, "warning")

    endpoints = [
        flag
        for flag in flags
        if flag.name in {"store", "store-strict", "endpoint", "endpoint-strict"}
    ]
    if not endpoints and not any(
        name.startswith(("endpoint-group", "endpoint.sd", "store.sd-f")) for name in names
    ):
        yield INCOMPLETE.failed(
            "no-endpoints", at, "it has no endpoint, so every query is empty", "add --endpoint"
        )

    for flag in endpoints:
        if flag.value.startswith(("http://", "https://")):
            message = f"--{flag.name} takes a gRPC address, not a URL"
            remedy = "write HOST:PORT; the usual port is 10901"
            yield INCOMPLETE.failed("endpoint-is-url", flag.at, message, remedy, "error")
        elif flag.name.endswith("strict") and re.match(r"dns\w*\+", flag.value):
            message = f"--{flag.name} does not support DNS discovery"
            remedy = "write HOST:PORT, or use --endpoint"
            yield DOES_NOT_START.failed("strict-with-discovery", flag.at, message, remedy)
        elif host := OTHER_CLUSTER.search(flag.value):
            message = f"Kubernetes does not resolve {host[0]}; it needs a DNS zone of your own"
            yield INCOMPLETE.failed(
                "unresolvable-address", flag.at, message, "use an address that its cluster exposes"
            )
        elif address := _SERVICE.fullmatch(flag.value):
            service = pod.scope.by_name("", "Service", address[2] or pod.namespace).get(address[1])
            if (
                service
                and sum(other.replicas for other in pod.scope.pods if other.is_selected_by(service))
                > 1
            ):
                message = f"it connects to only one of the pods of Service {address[1]}"
                remedy = f"make the Service headless, and write --endpoint=dns+{flag.value}"
                yield INCOMPLETE.failed("one-pod-of-service", flag.at, message, remedy)

    if len(endpoints) > 1 and "no-query.partial-response" not in names:
        message = "when an endpoint is lost, queries succeed without its data"
        remedy = "alert on absent(up{cluster=…}) for each cluster, in a group with partial_response_strategy: warn"
        yield INCOMPLETE.failed("partial-response", at, message, remedy, "note")

    replica_labels = {
        label
        for flag in flags
        if flag.name == "query.replica-label"
        for label in flag.value.split(",")
    }
    for source in (
        each
        for other in pod.scope.pods
        if other.namespace == pod.namespace
        for each in other.containers
    ):
        labels = sorted(_labels_per_pod(source) - replica_labels)
        if labels and "$" not in "".join(replica_labels):
            message = f"it does not merge the replicas of {source.pod.name} by {', '.join(labels)}, so sums count each"
            remedy = f"add {' '.join(f'--query.replica-label={label}' for label in labels)}"
            yield INCOMPLETE.failed("replica-label", at, message, remedy)

    for server in pod.scope.objects(GROUP, "Prometheus"):
        label = value_at(server, "spec.replicaExternalLabelName")
        replicas = value_at(server, "spec.replicas")
        label = "prometheus_replica" if label is None else str(label)
        has_sidecars = (
            value_at(server, "spec.thanos") is not None
            and isinstance(replicas, int)
            and replicas > 1
        )
        if has_sidecars and label and label not in replica_labels:
            message = f"it does not merge the replicas of Prometheus {server['metadata']['name']}, so sums count each"
            yield INCOMPLETE.failed(
                "replica-label", at, message, f"add --query.replica-label={label}"
            )


def _labels_per_pod(container: Container) -> set[str]:
    """Returns the external labels that tell the copies of a series apart. Without replication, Receive has no copies.
    A router, which sets the factor for its ingesters, stores nothing."""
    command, flags = (
        _command_line(container) if container.repository in _IMAGE.repositories else ("", [])
    )
    if container.pod.replicas <= 1 or command not in {"receive", "rule"}:
        return set()
    if command == "receive":
        arguments = " ".join(
            " ".join(c.argv) for pod in container.pod.scope.pods for c in pod.containers
        )
        names = {flag.name for flag in flags}
        is_router = (
            any(n.startswith("receive.hashrings") for n in names)
            and "receive.local-endpoint" not in names
        )
        if is_router or not re.search(r"--receive\.replication-factor[= ][2-9]", arguments):
            return set()

    variables = [
        n
        for n, v in container.env.items()
        if value_at(v, "valueFrom.fieldRef.fieldPath") == "metadata.name"
    ]
    labels = [flag.value for flag in flags if flag.name == "label"]
    return {
        label.partition("=")[0]
        for label in labels
        if any(f"$({name})" in label for name in variables)
    }


def _seconds(period: str) -> float:
    in_days = re.sub(
        r"(\d{1,9})([wy])", lambda m: f"{int(m[1]) * (7 if m[2] == 'w' else 365)}d", period
    )
    return durations.seconds(in_days) or 0


def _compact(container: Container, flags: list[Setting], at: FieldPath) -> Iterator[Finding]:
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

    periods = {
        flag.name: _seconds(flag.value) for flag in flags if flag.name.startswith("retention.")
    }
    for flag in flags if "downsampling.disable" not in names else ():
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
