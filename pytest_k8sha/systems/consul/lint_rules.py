"""The rules of ``k8sha lint`` for Consul that need several objects, and for the fields of its config entries."""

import json
from collections.abc import Iterator
from contextlib import suppress
from difflib import get_close_matches
from typing import Any

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Rule,
    Scope,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.validation import UNKNOWN
from pytest_k8sha.systems.consul import GROUP
from pytest_k8sha.systems.consul.entries import exports_to_peers

ENTRIES = Rule(
    "LNT-063",
    "warning",
    "Consul config entries that do not fit each other",
    "Consul rejects the entry, or the entry has no effect.",
    "make the entries agree",
)
_TARGET = "datacenter namespace partition peer service serviceSubset"
FIELDS = {
    "ServiceIntentions": {
        "spec": "destination jwt sources",
        "destination": "name namespace",
        "sources": "action description name namespace partition peer permissions samenessGroup",
        "permissions": "action http jwt",
        "http": "header methods pathExact pathPrefix pathRegex",
    },
    "ServiceResolver": {
        "spec": "connectTimeout defaultSubset failover loadBalancer prioritizeByLocality redirect "
        "requestTimeout subsets",
        "failover": "datacenters namespace policy samenessGroup service serviceSubset targets",
        "targets": _TARGET,
        "redirect": f"{_TARGET} samenessGroup",
        "subsets": "filter onlyPassing",
    },
    "ServiceSplitter": {
        "spec": "splits",
        "splits": "namespace partition requestHeaders responseHeaders service serviceSubset weight",
    },
    "ExportedServices": {
        "spec": "services",
        "services": "consumers name namespace",
        "consumers": "partition peer samenessGroup",
    },
}
"""The fields by kind and by the name of their parent."""
NAMED_ENTRIES = ("failover", "subsets")
"""The fields whose keys are names that the user chooses."""
SINGLETONS = {"ProxyDefaults": "global", "Mesh": "mesh"}
"""The only name that Consul accepts for each of these kinds."""


def _parts(value: Any, at: FieldPath, parent: str) -> Iterator[tuple[str, Object, FieldPath]]:
    """Yields each mapping that `FIELDS` describes, with the name of its parent field."""
    parts = [(value, at)]
    if parent in NAMED_ENTRIES:
        parts = [(member, at / key) for key, member in value.items()]
    elif isinstance(value, list):
        parts = [(member, at / index) for index, member in enumerate(value)]

    for part, location in parts:
        yield parent, part, location
        for key in (key for key in part if key in FIELDS[at.obj["kind"]]):
            yield from _parts(part[key], location / key, key)


def _agents(scope: Scope) -> list[Object]:
    """Returns the JSON configurations of agents that turn the mesh on."""
    agents = []
    for config_map in scope.objects("", "ConfigMap"):
        for text in (config_map.get("data") or {}).values():
            if '"connect"' in text and '"datacenter"' in text:
                with suppress(ValueError, RecursionError):
                    agents.append(json.loads(text))

    return [agent for agent in agents if value_at(agent, "connect.enabled")]


@lint_rule(UNKNOWN, ENTRIES, kinds=[(GROUP, kind) for kind in FIELDS])
def _entry(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds unknown fields and peers in a config entry, and applies the rules of its kind."""
    peerings = [
        name_of(p)
        for kind in ("PeeringAcceptor", "PeeringDialer")
        for p in scope.objects(GROUP, kind)
    ]
    for parent, part, at in _parts(obj.get("spec") or {}, FieldPath(obj, ("spec",)), "spec"):
        allowed = FIELDS[obj["kind"]][parent].split()
        for key in (key for key in part if key not in allowed):
            near = get_close_matches(str(key), allowed, n=1)
            remedy = f"write {near[0]}" if near else f"use one of: {', '.join(allowed)}"
            yield UNKNOWN.failed(
                "unknown-field", at / key, f"the kind has no field {key} here", remedy
            )

        # Manifests that configure the agents would also be expected to have their peerings.
        peer = part.get("peer")
        if peer and peer not in peerings and (peerings or _agents(scope)):
            message = f"no PeeringAcceptor or PeeringDialer in the manifests is called {peer}"
            remedy = "add one, unless the peering was made through Consul's API; WAN federation does not create peers"
            yield ENTRIES.failed(f"unknown-peer:{peer}", at / "peer", message, remedy)

    rule = {"ServiceIntentions": _intentions, "ServiceSplitter": _splitter}.get(obj["kind"])
    if rule:
        yield from rule(obj, scope)


def _needs_http(service: str, at: FieldPath, scope: Scope) -> Iterator[Finding]:
    """Reports an entry that works only with HTTP, if the ServiceDefaults of its service set TCP."""
    for defaults in scope.objects(GROUP, "ServiceDefaults"):
        is_beside = defaults["metadata"]["namespace"] == at.obj["metadata"]["namespace"]
        if is_beside and (name_of(defaults), value_at(defaults, "spec.protocol")) == (
            service,
            "tcp",
        ):
            message = (
                f"Consul rejects it, because the ServiceDefaults of {service} have protocol tcp"
            )
            yield ENTRIES.failed(
                "needs-http", at, message, "set the protocol to http, http2 or grpc", "error"
            )


def _splitter(splitter: Object, scope: Scope) -> Iterator[Finding]:
    """Checks that a split service uses HTTP, and that its resolver defines each subset."""
    at = FieldPath(splitter, ("spec", "splits"))
    resolvers = scope.by_name(GROUP, "ServiceResolver", splitter["metadata"]["namespace"])
    yield from _needs_http(name_of(splitter), at, scope)
    for index, split in enumerate(value_at(splitter, "spec.splits") or ()):
        resolver = resolvers.get(split.get("service") or name_of(splitter))
        subset = split.get("serviceSubset")
        is_remote = (
            split.get("namespace") or split.get("partition") or value_at(resolver, "spec.redirect")
        )
        if (
            resolver
            and not is_remote
            and subset
            and subset not in (value_at(resolver, "spec.subsets") or {})
        ):
            message = f"Consul rejects it, because the ServiceResolver has no subset {subset}"
            yield ENTRIES.failed(
                "unknown-subset", at / index, message, "define the subset there", "error"
            )


def _intentions(intentions: Object, scope: Scope) -> Iterator[Finding]:
    """Finds permissions that need HTTP, a peer that may do more than its local namesake, and a
    default that allows.
    """
    at = FieldPath(intentions, ("spec", "sources"))
    sources = value_at(intentions, "spec.sources") or []
    limited = set()  # the local services that may send only some requests
    for source in sources:
        if source.get("permissions") and not source.get("peer"):
            limited.add(source.get("name"))

    if limited:
        yield from _needs_http(value_at(intentions, "spec.destination.name"), at, scope)

    for index, source in enumerate(sources):
        allows_all = not source.get("permissions") and source.get("action") == "allow"
        if source.get("peer") and source.get("name") in limited and allows_all:
            message = f"{source['name']} of peer {source['peer']} may send any request, but the local one only some"
            remedy = "give it the same permissions"
            yield ENTRIES.failed("peer-not-limited", at / index, message, remedy)

    denies_rest = _has_wildcard_denial(scope)
    allows_some = any(source.get("action") != "deny" for source in sources)
    if _allows_by_default(scope) and allows_some and not denies_rest:
        message = "the agents' configuration denies nothing by default, so every other service may connect too"
        remedy = (
            'allow each service that needs it, and then add the source {name: "*", action: deny}'
        )
        yield ENTRIES.failed("default-allow", at, message, remedy)


def _has_wildcard_denial(scope: Scope) -> bool:
    sources: list[Object] = []
    for intentions in scope.objects(GROUP, "ServiceIntentions"):
        sources += value_at(intentions, "spec.sources") or ()
    return any(source.get("name") == "*" and source.get("action") == "deny" for source in sources)


def _allows_by_default(scope: Scope) -> bool:
    """Returns whether the configuration of some agents is known, and none of them denies by default."""
    policies = [
        agent.get("default_intention_policy") or value_at(agent, "acl.default_policy")
        for agent in _agents(scope)
    ]
    return bool(policies) and "deny" not in policies


@lint_rule(ENTRIES, kinds=[(GROUP, kind) for kind in SINGLETONS])
def _singleton(obj: Object, _: Scope) -> Iterator[Finding]:
    if name_of(obj) != (name := SINGLETONS[obj["kind"]]):
        message = f"Consul rejects any name but {name}"
        at = FieldPath(obj, ("metadata", "name"))
        yield ENTRIES.failed("wrong-name", at, message, f"call it {name}", "error")


@lint_rule(UNKNOWN, ENTRIES, kinds=[(GROUP, "ExportedServices")])
def _exports(exports: Object, scope: Scope) -> Iterator[Finding]:
    """Checks the fields of an ExportedServices, and that the agents have the TLS that a peering needs."""
    yield from _entry(exports, scope)
    agents = _agents(scope)
    has_tls = any(value_at(agent, "ports.grpc_tls") or agent.get("tls") for agent in agents)
    if exports_to_peers(exports) and agents and not has_tls:
        message = "peers connect to the servers' gRPC port with TLS, but the agents' configuration has none"
        remedy = "set ports.grpc_tls, and configure tls"
        yield ENTRIES.failed(
            "peering-without-tls", FieldPath(exports, ("spec", "services")), message, remedy
        )


LINT_RULES = [LintRules.of(__name__)]
