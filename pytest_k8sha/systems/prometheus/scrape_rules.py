"""Finds the mistakes in prometheus.yml. Some rules also serve the endpoints of the operator's monitors."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.extension import redact_text
from pytest_k8sha.systems.prometheus import fields, promql
from pytest_k8sha.systems.prometheus.fields import mappings
from pytest_k8sha.systems.prometheus.mistakes import (
    INVALID_CONFIGURATION,
    OTHER_CLUSTER,
    UNUSED,
    WRONG_DATA,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import FieldPath, Finding, Object

ACTIONS = ("replace", "hashmod", "lowercase", "uppercase", "keepequal", "dropequal")
"""The relabeling actions that need a target label."""
_OTHER_ACTIONS = ("keep", "drop", "labelmap", "labeldrop", "labelkeep")
_ROLES = ("pod", "service", "endpoints", "endpointslice", "node", "ingress")
# Matches "kubernetes", "kubernetes.default.svc:443" and "https://kubernetes.default.svc.cluster.local".
_OWN_API_SERVER = re.compile(r"(https://)?kubernetes(\.default(\.svc(\.[\w.]+)?)?)?(:443)?/?")
_OWN_CREDENTIALS = "/var/run/secrets/kubernetes.io/serviceaccount/"


def mistakes_of(config: Object, at: FieldPath) -> Iterator[Finding]:
    """Yields all mistakes in a parsed prometheus.yml."""
    yield from fields.check(config, "Prometheus configuration", at, INVALID_CONFIGURATION)
    defaults = config.get("global") or {}
    yield from fields.check(defaults, "global section", at / "global", INVALID_CONFIGURATION)
    interval = defaults.get("scrape_interval") or "1m"
    yield from timeout(interval, defaults.get("scrape_timeout"), at / "global" / "scrape_timeout")
    names = set()
    for index, job in mappings(config, "scrape_configs"):
        location = at / "scrape_configs" / index
        name = str(job.get("job_name") or "")
        if not name or name in names:
            message = f"two jobs have the name {name}" if name else "the job has no job_name"
            yield INVALID_CONFIGURATION.failed(
                "job-name", location, message, "give each job its own job_name"
            )

        names.add(name)
        for mistake in _job(job, interval, location):
            yield replace(mistake, seen=f"job {name}: {mistake.seen}")

    for index, alertmanager in mappings(config.get("alerting"), "alertmanagers"):
        yield from _discoveries(alertmanager, at / "alerting" / "alertmanagers" / index)

    for key in ("remote_write", "remote_read"):
        for index, remote in mappings(config, key):
            if not remote.get("url"):
                yield INVALID_CONFIGURATION.failed(
                    "missing-url", at / key / index, f"an entry of {key} has no url", "set url"
                )

    if config.get("rule_files") and not (config.get("alerting") or {}).get("alertmanagers"):
        message = "it loads rules but names no Alertmanager, so their alerts reach no receiver"
        remedy = "add alerting.alertmanagers, unless the files have only recording rules"
        yield UNUSED.failed("no-alertmanager", at / "rule_files", message, remedy, "note")

    if defaults.get("external_labels") and not config.get("remote_write"):
        for index, source in mappings(config, "remote_read"):
            key = "filter_external_labels"
            yield from remote_read(
                source, key, list(defaults["external_labels"]), at / "remote_read" / index
            )


def _job(job: Object, interval: str, at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes of a scrape job. ``interval`` is the global scrape interval."""
    yield from fields.check(job, "scrape job", at, INVALID_CONFIGURATION)
    interval = job.get("scrape_interval") or interval
    yield from timeout(interval, job.get("scrape_timeout"), at / "scrape_timeout")
    yield from _discoveries(job, at)

    for key in ("relabel_configs", "metric_relabel_configs"):
        for index, step in mappings(job, key):
            location = at / key / index
            yield from fields.check(step, "relabeling step", location, INVALID_CONFIGURATION)
            yield from relabeling(step, "target_label", location)

    # The last relabeling step that sets each label, with its index.
    steps = {step.get("target_label"): (i, step) for i, step in mappings(job, "relabel_configs")}
    if not steps:  # relabeling can turn any target into an address
        for index, static in mappings(job, "static_configs"):
            yield from _static_targets(static, at / "static_configs" / index)

    if str(job.get("metrics_path")).endswith("/federate") and "__param_match[]" not in steps:
        yield from federation(job, "honor_labels", at)

    is_remote = False
    for index, discovery in mappings(job, "kubernetes_sd_configs"):
        api_server = discovery.get("api_server")
        if not api_server or _OWN_API_SERVER.fullmatch(str(api_server)):
            continue

        is_remote = True
        if _OWN_CREDENTIALS in str(discovery):
            message = "it uses the token or the CA of its own cluster for api_server, which another cluster rejects"
            remedy = "if api_server is another cluster, mount a token and the CA of that cluster"
            location = at / "kubernetes_sd_configs" / index / "api_server"
            yield WRONG_DATA.failed("local-credentials", location, message, remedy, "warning")

    index, step = steps.get("__address__", (0, {}))
    if _OWN_API_SERVER.fullmatch(str(step.get("replacement"))) and not step.get("source_labels"):
        location = at / "relabel_configs" / index
        yield from _through_api_server(job, set(steps), location, is_remote=is_remote)


def _discoveries(parent: Object, at: FieldPath) -> Iterator[Finding]:
    """Yields what Prometheus rejects in the static and Kubernetes discoveries of a job or an Alertmanager."""
    for index, static in mappings(parent, "static_configs"):
        location = at / "static_configs" / index
        yield from fields.check(static, "static config", location, INVALID_CONFIGURATION)

    for index, discovery in mappings(parent, "kubernetes_sd_configs"):
        role = str(discovery.get("role") or "")
        if role in _ROLES or "$" in role:
            continue

        message = f"{redact_text(role, 'value')} is not a role" if role else "it has no role"
        yield INVALID_CONFIGURATION.failed(
            "discovery-role",
            at / "kubernetes_sd_configs" / index,
            f"kubernetes_sd_configs: {message}",
            f"set role to one of {', '.join(_ROLES)}",
        )


def _static_targets(static: Object, at: FieldPath) -> Iterator[Finding]:
    """Yields at most one mistake in the targets of an entry of static_configs."""
    if not isinstance(static.get("targets"), list):
        return

    targets = [str(target) for target in static["targets"]]
    if any("/" in target for target in targets):
        remedy = "write HOST:PORT, and set scheme and metrics_path"
        yield INVALID_CONFIGURATION.failed("target-is-url", at, "a target is a URL", remedy)
        return

    for target in targets:
        host = OTHER_CLUSTER.match(target)
        if host:
            message = f"Kubernetes does not resolve {host[0]}; it needs a DNS zone of your own"
            remedy = "use an address that the other cluster exposes"
            yield WRONG_DATA.failed("unresolvable-address", at, message, remedy, "warning")
            return


def _through_api_server(
    job: Object, relabeled: set[Any], at: FieldPath, *, is_remote: bool
) -> Iterator[Finding]:
    """Checks a job that sends every scrape to the API server of its own cluster."""
    if is_remote:
        message = (
            "it discovers targets through api_server, but scrapes the API server of its own cluster"
        )
        remedy = "set __address__ to the host and port of api_server"
        yield WRONG_DATA.failed("scrapes-own-cluster", at, message, remedy, "warning")

    if job.get("scheme", "http") == "http" and "__scheme__" not in relabeled:
        message = "it sends plain HTTP to the API server, so every scrape fails"
        remedy = "set scheme: https, with tls_config.ca_file and authorization.credentials_file"
        yield WRONG_DATA.failed("http-to-api-server", at, message, remedy)

    is_for_nodes = any(
        discovery.get("role") == "node" for _, discovery in mappings(job, "kubernetes_sd_configs")
    )
    if is_for_nodes and "__metrics_path__" not in relabeled:
        message = "every node has the same address and path, so it gets the API server's metrics instead of the node's"
        remedy = "relabel __meta_kubernetes_node_name to __metrics_path__ as /api/v1/nodes/$1/proxy/metrics"
        yield WRONG_DATA.failed("same-target-for-all", at, message, remedy)


def timeout(interval: object, limit: object, at: FieldPath) -> Iterator[Finding]:
    """Reports a scrape timeout (``limit``) that is longer than the interval. A value that is not a duration is
    ignored."""
    if (promql.seconds(limit) or 0) > (promql.seconds(interval) or float("inf")):
        message = f"the scrape timeout {limit} is longer than the interval {interval}"
        yield INVALID_CONFIGURATION.failed(
            "timeout-exceeds-interval", at, message, f"set it to {interval} or less"
        )


def relabeling(step: Object, target_key: str, at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes of one relabeling step. ``target_key`` is ``target_label``, or ``targetLabel`` in a
    monitor."""
    action = str(step.get("action") or "replace").lower()
    allowed = (*ACTIONS, *_OTHER_ACTIONS)
    if action not in allowed:
        message = f"{redact_text(action, 'value')} is not a relabeling action"
        yield INVALID_CONFIGURATION.failed(
            "relabeling", at / "action", message, f"use one of {', '.join(allowed)}"
        )
    elif action in ACTIONS and not step.get(target_key):
        message = f"the action {action} needs {target_key}"
        remedy = f"set {target_key}, or another action"
        yield INVALID_CONFIGURATION.failed("relabeling", at, message, remedy)

    regex = step.get("regex")
    if isinstance(regex, str) and (problem := promql.regex_problem(regex)):
        yield INVALID_CONFIGURATION.failed(
            "relabeling", at / "regex", f"regex is invalid: {problem}", "correct it"
        )

    # Matches \$1 and \${1}.
    if re.search(r"\\\$\{?\d", str(step.get("replacement"))):
        message = "the backslash before $ becomes part of the label's value"
        yield WRONG_DATA.failed(
            "escaped-dollar", at / "replacement", message, "remove the backslash", "warning"
        )


def federation(job: Object, honor_key: str, at: FieldPath) -> Iterator[Finding]:
    """Checks a job or endpoint that scrapes /federate."""
    if not job.get(honor_key):
        message = "it federates without honoring labels, so job and instance become exported_job and exported_instance"
        yield WRONG_DATA.failed(
            "federation-labels", at, message, f"set {honor_key}: true", "warning"
        )

    selectors = (job.get("params") or {}).get("match[]")
    if not selectors or not isinstance(selectors, list):
        message = "/federate returns no series without the parameter match[], and the target still counts as up"
        yield WRONG_DATA.failed(
            "federation-without-match", at, message, "list selectors under params.'match[]'"
        )
        return

    for index, text in enumerate(map(str, selectors)):
        location = at / "params" / "match[]" / index
        try:
            problem = "" if promql.is_selector(text) else "it is an expression"
        except promql.UnsupportedExpression:
            continue
        except promql.InvalidExpression as error:
            problem = str(error)

        if problem:
            message = f"match[] is not a series selector, so every scrape fails: {problem}"
            yield WRONG_DATA.failed(
                "federation-selector", location, message, 'write a selector such as {job="api"}'
            )
        elif re.fullmatch(r"\{\s*(job|__name__|instance)\s*(=~\s*.\.\+.|!=\s*..)\s*\}", text):
            # The selector is one such as {job=~".+"} or {__name__!=""}.
            message = "it federates all series, so the scrape grows with the cluster and can exceed its timeout"
            remedy = "federate aggregated series and up, or use remote write"
            yield WRONG_DATA.failed("federates-everything", location, message, remedy, "warning")


def remote_read(
    source: Object, filter_key: str, labels: list[str], at: FieldPath
) -> Iterator[Finding]:
    """Checks a remote read of a Prometheus with external ``labels`` that writes to no remote storage."""
    if source.get(filter_key) is not False:
        message = (
            f"remote read adds this server's external labels ({', '.join(labels)}) to each query, so it finds no "
            "series of a server with other labels"
        )
        yield WRONG_DATA.failed(
            "remote-read-filter", at, message, f"set {filter_key}: false", "warning"
        )
