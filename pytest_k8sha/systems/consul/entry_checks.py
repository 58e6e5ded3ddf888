"""Checks single config entries, by the validation in Consul's webhook and servers."""

from collections.abc import Iterator
from itertools import combinations

from pytest_k8sha.extension import Cause, Object, Problem, resource_check
from pytest_k8sha.systems.consul import API_VERSION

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


@resource_check(
    "TEN-CON-001",
    "Every Consul ServiceIntentions is valid",
    api_version=API_VERSION,
    kind="ServiceIntentions",
    severity="high",
    why="Consul rejects the whole entry, so the service keeps its earlier intentions or the default policy.",
    remedy="Correct the field that the finding names.",
    plural="serviceintentions",
    causes=[
        Cause("consul-intentions-invalid", "exposed", "{object} {is|are} not valid for Consul")
    ],
)
def check_intentions(intentions: Object) -> Iterator[Problem]:
    """The check fails for:

    - an entry without a source, and a source that has no name or is listed twice;
    - a source with both `action` and `permissions`, or with neither a valid `action` nor
      `permissions`;
    - `permissions` for the destination `*`;
    - a permission without a valid action, or with several paths, a relative path or an unknown
      method.
    """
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


@resource_check(
    "TEN-CON-002",
    "No Consul intention allows every service to reach every other",
    api_version=API_VERSION,
    kind="ServiceIntentions",
    severity="medium",
    why="Such an intention overrides a default policy that denies, for every tenant.",
    remedy="Correct the field that the finding names.",
    plural="serviceintentions",
    causes=[
        Cause("consul-allows-all", "exposed", "{object} {lets|let} every service reach every other")
    ],
)
def check_wildcard(intentions: Object) -> Iterator[Problem]:
    """An intention from `*` to `*` is accepted if its source and destination name the same Consul
    namespace, other than `default` or `*`.
    """
    for index, source in enumerate(intentions["spec"].get("sources") or ()):
        destination = intentions["spec"].get("destination") or {}
        namespace = source.get("namespace")
        is_named = namespace not in {None, "*", "default"}
        is_one_namespace = is_named and namespace == destination.get("namespace")
        are_wildcards = source.get("name") == "*" and destination.get("name") == "*"
        allows_all = are_wildcards and source.get("action") == "allow"
        if allows_all and not is_one_namespace:
            remedy = "allow the connections that are needed, and then change the action to deny"
            yield Problem(
                "it allows * to reach *", "allows-all", f"spec.sources[{index}]", remedy=remedy
            )


@resource_check(
    "FLT-CON-001",
    "Every Consul ServiceResolver is valid, and its failover leads to other instances",
    api_version=API_VERSION,
    kind="ServiceResolver",
    severity="high",
    why="A failover is not used until the local instances have failed.",
    remedy="Correct the field that the finding names.",
    causes=[
        Cause("consul-routing-invalid", "loss", "{object} {does|do} not route traffic as intended")
    ],
)
def check_resolvers(resolver: Object) -> Iterator[Problem]:
    """The check fails when a ServiceResolver:

    - names a subset that it does not define;
    - has a failover without a target, or one that leads only to the failed instances;
    - sets fields that exclude each other, such as `redirect` and `failover`.
    """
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


@resource_check(
    "FLT-CON-002",
    "The weights of every Consul ServiceSplitter add up to 100",
    api_version=API_VERSION,
    kind="ServiceSplitter",
    severity="high",
    why="Consul rejects the entry, so traffic keeps its earlier shares.",
    remedy="Correct the field that the finding names.",
    causes=[Cause("consul-routing-invalid")],
)
def check_splitters(splitter: Object) -> Iterator[Problem]:
    """The check also fails when two splits have the same destination."""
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


@resource_check(
    "FLT-CON-003",
    "Every service that Consul exports has valid consumers",
    api_version=API_VERSION,
    kind="ExportedServices",
    severity="high",
    why="A peer cannot fail over to a service that is not exported to it.",
    remedy="Correct the field that the finding names.",
    plural="exportedservices",
    causes=[Cause("consul-routing-invalid")],
)
def check_exports(exports: Object) -> Iterator[Problem]:
    """Each service needs at least one consumer. Each consumer must name exactly one `peer`, `partition`
    or `samenessGroup`, which cannot be `*`.
    """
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
