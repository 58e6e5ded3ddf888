"""The problems of single config entries, by the validation in Consul's webhook and servers.

The docstrings of the functions that `checks.py` wraps are the entries of their checks in the manual.
"""

from collections.abc import Iterator
from itertools import combinations

from pytest_k8sha.extension import Object, Problem

ACTIONS = ("allow", "deny")
METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "CONNECT", "OPTIONS", "TRACE")
SCOPES = ("peer", "partition", "samenessGroup")
FAILOVER_CONFLICTS = (
    ("targets", "datacenters"),
    ("targets", "service"),
    ("targets", "serviceSubset"),
    ("targets", "samenessGroup"),
    ("samenessGroup", "datacenters"),
    ("samenessGroup", "serviceSubset"),
)
TARGET_CONFLICTS = (("peer", "serviceSubset"), ("peer", "partition"), ("peer", "datacenter"))


def _rejected(reason: str, code: str, field: str, remedy: str) -> Problem:
    return Problem(f"Consul rejects it: {reason}", code, field, remedy=remedy)


def _conflicts(value: Object, pairs: tuple[tuple[str, str], ...], field: str) -> Iterator[Problem]:
    """Yields a problem for each pair of fields that exclude each other, and are both set."""
    for first, second in pairs:
        if value.get(first) and value.get(second):
            yield _rejected(
                f"{first} and {second} exclude each other",
                "conflicting-fields",
                field,
                "keep one of them",
            )


def intention_problems(intentions: Object) -> Iterator[Problem]:
    """Yields the invalid fields of a ServiceIntentions."""
    sources = intentions["spec"].get("sources") or []
    identities = set()
    if not sources:
        yield _rejected("it has no source", "no-source", "spec.sources", "add a source")

    for index, source in enumerate(sources):
        field = f"spec.sources[{index}]"
        name = source.get("name")
        identity = tuple(source.get(key) for key in ("name", "namespace", *SCOPES))
        if not name or identity in identities:
            reason = f"the source {name} is listed twice" if name else "a source has no name"
            yield _rejected(reason, "invalid-source", field, "name each source once")

        identities.add(identity)
        if source.get("permissions") and source.get("action"):
            reason = f"the source {name} has both action and permissions"
            remedy = "move the action into each permission"
            yield _rejected(reason, "action-and-permissions", f"{field}.action", remedy)
        elif not source.get("permissions") and source.get("action") not in ACTIONS:
            yield _rejected(
                f"the source {name} has no valid action",
                "no-action",
                field,
                "set action to allow or deny",
            )

        if source.get("permissions") and intentions["spec"]["destination"].get("name") == "*":
            reason = "permissions cannot apply to the destination *"
            remedy = "name the service, or use action"
            yield _rejected(reason, "wildcard-permissions", f"{field}.permissions", remedy)

        for number, permission in enumerate(source.get("permissions") or ()):
            yield from _permission_problems(permission, f"{field}.permissions[{number}]")


def _permission_problems(permission: Object, field: str) -> Iterator[Problem]:
    http = permission.get("http") or {}
    if permission.get("action") not in ACTIONS:
        yield _rejected(
            "a permission has no valid action",
            "no-action",
            field,
            "set its action to allow or deny",
        )

    yield from _conflicts(
        http, tuple(combinations(("pathExact", "pathPrefix", "pathRegex"), 2)), field
    )
    for key in ("pathExact", "pathPrefix"):
        if http.get(key) and not http[key].startswith("/"):
            yield _rejected(
                f"{key} does not begin with /",
                "relative-path",
                f"{field}.http.{key}",
                "add the slash",
            )

    for method in (method for method in http.get("methods") or () if method not in METHODS):
        reason = f"{method} is not a method"
        yield _rejected(
            reason, "unknown-method", f"{field}.http.methods", f"use {', '.join(METHODS)}"
        )


def resolver_problems(resolver: Object) -> Iterator[Problem]:
    """Yields the invalid fields of a ServiceResolver."""
    spec = resolver.get("spec") or {}
    name = resolver["metadata"]["name"]
    subsets = spec.get("subsets") or {}

    def subset_problems(subset: str | None, field: str) -> Iterator[Problem]:
        if subset and subset not in subsets:
            remedy = f"define it, or use one of: {', '.join(subsets) or 'none'}"
            yield _rejected(f"there is no subset {subset}", "unknown-subset", field, remedy)

    yield from _conflicts(spec, (("redirect", "failover"),), "spec.failover")
    yield from _conflicts(spec.get("redirect") or {}, TARGET_CONFLICTS, "spec.redirect")
    yield from subset_problems(spec.get("defaultSubset"), "spec.defaultSubset")
    for subset, failover in (spec.get("failover") or {}).items():
        field = f"spec.failover.{subset}"
        yield from subset_problems(None if subset == "*" else subset, field)
        if not any(failover.values()):
            yield _rejected(
                "its failover has no target", "no-failover-target", field, "list the targets"
            )
            continue

        yield from _conflicts(failover, FAILOVER_CONFLICTS, field)
        targets = failover.get("targets") or [failover]
        for target in targets:
            yield from _conflicts(target, TARGET_CONFLICTS, field)

        # The targets that are this same service, in this same cluster.
        local = [
            t
            for t in targets
            if t.get("service") in {None, "", name} and {*t} <= {"service", "serviceSubset"}
        ]
        for target in local:
            yield from subset_problems(target.get("serviceSubset"), field)

        default = spec.get("defaultSubset") or "*"
        if local == targets and all((t.get("serviceSubset") or default) == subset for t in local):
            remedy = "name a peer, a datacenter, another service or another subset"
            message = "it fails over only to the instances that have failed"
            yield Problem(message, "failover-to-itself", field, remedy=remedy)


def splitter_problems(splitter: Object) -> Iterator[Problem]:
    """Yields the invalid fields of a ServiceSplitter."""
    splits = splitter["spec"].get("splits") or []
    total = sum(split.get("weight") or 0 for split in splits)
    if round(total, 2) != 100:
        reason = f"the weights add up to {total:g}"
        yield _rejected(reason, "weights", "spec.splits", "make them add up to 100")

    default = {"service": splitter["metadata"]["name"]}
    keys = ("service", "serviceSubset", "namespace", "partition")
    destinations = set()
    for split in splits:
        destinations.add(tuple(split.get(key) or default.get(key) for key in keys))

    if len(destinations) < len(splits):
        reason = "two splits have the same destination"
        yield _rejected(reason, "duplicate-split", "spec.splits", "merge them")


def export_problems(exports: Object) -> Iterator[Problem]:
    """Yields the invalid fields of an ExportedServices."""
    # The base of a kustomization may have none.
    services = (exports.get("spec") or {}).get("services") or []
    for index, service in enumerate(services):
        consumers = service.get("consumers") or []
        if not consumers or not all(map(_is_valid_consumer, consumers)):
            reason = f"{service.get('name')} has no valid consumers"
            remedy = "give it consumers, each with the name of one peer, partition or samenessGroup"
            yield _rejected(reason, "invalid-consumer", f"spec.services[{index}]", remedy)


def _is_valid_consumer(consumer: Object) -> bool:
    names = [consumer[key] for key in SCOPES if consumer.get(key)]
    return len(names) == 1 and names != ["*"]


def exports_to_peers(exports: Object) -> set[tuple[str, str]]:
    """Returns the name and the peer of each export to a peer."""
    services = (exports.get("spec") or {}).get("services") or ()
    return {
        (s.get("name"), c["peer"])
        for s in services
        for c in s.get("consumers") or ()
        if c.get("peer")
    }
