"""The rules for the annotations of external-dns, for DNSEndpoints, and for its controller."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from difflib import get_close_matches
from ipaddress import ip_address
from typing import TYPE_CHECKING

from pytest_k8sha.extension import (
    FieldPath,
    LintRules,
    Rule,
    annotations_of,
    lint_rule,
    redact_text,
    value_at,
)
from pytest_k8sha.systems.external_dns import records
from pytest_k8sha.systems.external_dns.records import (
    ALPHA_PREFIX,
    DEFAULT_TTL,
    PREFIX,
    SOURCES,
    Record,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

DNS_RECORD = Rule(
    "LNT-061",
    "error",
    "A DNS record that is not published as intended",
    "The name leads to only one cluster, or keeps leading to a lost one.",
    "give each cluster a set identifier, a routing policy and a health check",
)

ANNOTATIONS = (
    "hostname",
    "internal-hostname",
    "ttl",
    "target",
    "set-identifier",
    "aws-weight",
    "aws-region",
)
ANNOTATIONS_OF_ROUTING = (
    "aws-failover",
    "aws-health-check-id",
    "aws-evaluate-target-health",
    "aws-multi-value-answer",
)
PER_CLUSTER = (
    "give each cluster its own set-identifier, with a routing policy such as aws-weight and a health check, "
    "or give each its own name behind a global load balancer"
)


def record_mistakes(record: Record) -> Iterator[Finding]:
    """Finds the properties of a record that external-dns ignores, or that Route 53 rejects."""
    properties = {key: value for key, value in record.properties.items() if "$" not in value}

    def mistake(code: str, message: str, remedy: str) -> Finding:
        return DNS_RECORD.failed(code, record.location, f"{record.name}: {message}", remedy)

    if "ttl" in properties and record.ttl is None:
        message = f"the TTL {redact_text(properties['ttl'], 'value')!r} is ignored"
        yield mistake("invalid-ttl", message, "write seconds, or a time such as 1m")

    weight = properties.get("aws-weight", "0")
    if not (re.fullmatch(r"\d{1,3}", weight) and int(weight) < 256):
        message = f"the weight {redact_text(weight, 'value')!r} is invalid"
        yield mistake("invalid-weight", message, "write an integer from 0 to 255")

    if properties.get("aws-failover", "PRIMARY") not in {"PRIMARY", "SECONDARY"}:
        message = f"{redact_text(properties['aws-failover'], 'value')!r} is not a role"
        yield mistake("invalid-failover", message, "write PRIMARY or SECONDARY")

    if record.policies and not record.identifier:
        message = "Route 53 rejects a routing policy without a set identifier"
        yield mistake("no-set-identifier", message, "add one")

    if len(record.policies) > 1:
        message = f"Route 53 rejects {' with '.join(record.policies)}"
        yield mistake("several-policies", message, "keep one routing policy")

    # Only an alias record can take its health from its target, and an IP address is no alias.
    has_ip_target = _ip_versions(record) & {4, 6}
    is_unchecked = properties.get("aws-evaluate-target-health") == "false" or has_ip_target
    is_primary = properties.get("aws-failover") == "PRIMARY"
    if is_primary and is_unchecked and "aws-health-check-id" not in record.properties:
        message = "the primary has no health check, so Route 53 never fails over"
        remedy = "create a health check, and set aws-health-check-id"
        yield mistake("no-health-check", message, remedy)

    expected = {"A": 4, "AAAA": 6}.get(properties.get("type", ""))
    is_alias = "true" in {properties.get("alias"), properties.get("aws-alias")}
    if expected and _ip_versions(record) - {expected} and not is_alias:
        message = f"a target of its {properties['type']} record is not an IPv{expected} address"
        yield mistake(
            "invalid-target", message, "correct the target, or use the type CNAME for a name"
        )


def _ip_versions(record: Record) -> set[int]:
    """Returns the IP version of each target, or 0 for a name."""
    versions = set[int]()
    for target in record.properties.get("target", "").replace(" ", "").split(","):
        try:
            versions.add(ip_address(target).version)
        except ValueError:
            if target and "$" not in target:
                versions.add(0)
    return versions


@lint_rule(DNS_RECORD, kinds=SOURCES.values())
def object_mistakes(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Checks the records that an object asks for, and that a controller reads its annotations."""
    for record in records.records_of(obj):
        yield from record_mistakes(record)

    at = FieldPath(obj, ("metadata", "annotations"))
    keys = [key for key in annotations_of(obj) if key.startswith((ALPHA_PREFIX, PREFIX))]
    for key in keys:
        yield from _misspelled_annotation(key, at / key)

    controllers = records.controllers(scope) if keys else []
    if not controllers:
        return

    for record in records.records_of(obj):
        if not any(controller.has_address(obj, record) for controller in controllers):
            message = f"{record.name} is not published, because the Service has only a cluster IP"
            remedy = "set the annotation target, or use the annotation internal-hostname to publish the cluster IP"
            yield DNS_RECORD.failed("no-address", record.location, message, remedy, "warning")

    prefixes = tuple(prefix for controller in controllers for prefix in controller.prefixes)
    if not any(key.startswith(prefixes) for key in annotations_of(obj)):
        message = (
            f"external-dns reads only annotations that begin with {prefixes[0]}, and ignores these"
        )
        remedy = "add the annotations with that prefix; the default prefix changed in version 0.22"
        yield DNS_RECORD.failed("prefix-not-read", at / keys[0], message, remedy)


def _misspelled_annotation(key: str, at: FieldPath) -> Iterator[Finding]:
    known = (*ANNOTATIONS, *ANNOTATIONS_OF_ROUTING)
    prefix, _, name = key.partition("/")
    if name in known:
        return

    # The closest name to external-hostname is its opposite, which publishes the cluster IP.
    similar = get_close_matches(name.removeprefix("external-"), known, n=1, cutoff=0.85)
    if not similar:
        return

    remedy = f"write {similar[0]}"
    if f"{prefix}/{similar[0]}" in annotations_of(at.obj):
        remedy = f"remove it; the object already has {similar[0]}, so change that if this value should apply"
    yield DNS_RECORD.failed(
        f"unknown-annotation:{name}", at, f"{name} is ignored", remedy, "warning"
    )


@lint_rule(
    DNS_RECORD,
    kinds=[("types.kubefed.io", kind) for kind in ("FederatedService", "FederatedIngress")],
)
def _federated(obj: Object, _: Scope) -> Iterator[Finding]:
    """Finds a KubeFed Service or Ingress with which several clusters would publish the same record.

    A cluster gets annotations only from its overrides. Those of the template show what the author
    means to give to every cluster.
    """
    template = value_at(obj, "spec.template") or {}
    clusters = value_at(obj, "spec.placement.clusters")
    published: list[Record] = []
    for index, entry in enumerate(value_at(obj, "spec.overrides") or ()):
        copy = {**template, "metadata": {"annotations": _overridden_annotations(entry)}}
        at = FieldPath(obj, ("spec", "overrides", index))
        explicit = [record for record in records.annotated(copy, at) if record.is_explicit]
        for record in [replace(record, location=at) for record in explicit]:
            yield from record_mistakes(record)
            if any(records.contest(record, earlier) for earlier in published):
                message = f"several clusters {_contested(record)}"
                yield DNS_RECORD.failed("record-contested", at, message, PER_CLUSTER)
            published.append(record)

    has_selector = value_at(obj, "spec.placement.clusterSelector") is not None
    is_shared = has_selector if clusters is None else len(clusters) > 1
    if is_shared and not published:
        yield from _shared_records(template, FieldPath(obj, ("spec", "template")))


def _overridden_annotations(entry: Object) -> dict[str, str]:
    annotations: dict[str, str] = {}
    for override in entry.get("clusterOverrides") or ():
        # An override is a JSON patch of all annotations, or of one, whose "/" is written "~1".
        parent, is_about_annotations, key = override.get("path", "").partition(
            "/metadata/annotations"
        )
        if parent or not is_about_annotations or override.get("op") == "remove":
            continue

        value = override["value"]
        annotations |= {key[1:].replace("~1", "/"): value} if key else value
    return annotations


def _shared_records(template: Object, template_at: FieldPath) -> Iterator[Finding]:
    """Reports the records of a template that every cluster would publish."""
    for record in records.annotated(template, template_at):
        if not (record.is_explicit and records.contest(record, record)):
            continue

        at = record.location
        message = f"with these annotations, all clusters would {_contested(record)}"
        yield DNS_RECORD.failed("record-contested", at, message, PER_CLUSTER, "warning")
        if "ttl" not in record.properties:
            message = f"{record.name} has the provider's default TTL, often {DEFAULT_TTL} s, which delays a failover"
            yield DNS_RECORD.failed("default-ttl", at, message, "set the annotation ttl", "note")


def _contested(record: Record) -> str:
    return f"publish the same record {record.name}, which leads to only one of them and does not fail over"


@lint_rule(DNS_RECORD, kinds=[("apps", "Deployment")])
def controller_mistakes(deployment: Object, scope: Scope) -> Iterator[Finding]:
    """Finds flags with which external-dns changes nothing, or deletes the records of other clusters."""
    if "external-dns" not in str(value_at(deployment, "spec.template.spec.containers")):
        return

    own = [each for each in records.controllers(scope) if each.container.pod.owner is deployment]
    for controller in own:
        at = controller.container.location
        if "--dry-run" in controller.container.argv:
            remedy = "remove the flag"
            if controller.value("policy") not in {"upsert-only", "create-only"}:
                remedy = (
                    "review the planned changes in its log, then remove the flag; with --policy=sync, it then deletes "
                    "each record that it owns and that no source defines"
                )

            yield DNS_RECORD.failed(
                "dry-run", at, "with --dry-run, it changes no record", remedy, "warning"
            )

        if (controller.value("registry"), controller.value("policy")) == ("noop", "sync"):
            message = "with --registry=noop and --policy=sync, it deletes the records of other clusters in its zones"
            yield DNS_RECORD.failed(
                "no-registry", at, message, "use --policy=upsert-only, or a registry", "warning"
            )


LINT_RULES = [LintRules.of(__name__)]
