"""Converts a rule of an AuthorizationPolicy into a condition. The client chooses method, path, host and headers."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.models.network.cluster_view import tcp_ports
from pytest_k8sha.models.network.conditions import (
    BySourceNamespace,
    Comparison,
    Unknown,
    Variable,
    all_of,
    any_of,
    equals,
    negate,
    within,
)
from pytest_k8sha.models.network.enforcers import unknown_fields

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.conditions import Condition

Filter = Literal["http", "tcp", "ztunnel"]
"""What evaluates a rule: a sidecar on an HTTP port, a sidecar on a TCP port, or the node proxy of ambient mode."""

_Field = tuple[str, Sequence[str], bool]
"""An attribute of a connection or request, its values, and whether they are excluded."""

ATTRIBUTES = {
    "principals": "source.principal",
    "namespaces": "source.namespace",
    "serviceAccounts": "source.serviceAccount",
    "trustDomains": "source.trustDomain",
    "ipBlocks": "source.ip",
    "remoteIpBlocks": "remote.ip",
    "requestPrincipals": "request.auth.principal",
    "ports": "destination.port",
    "hosts": "request.host",
    "methods": "request.method",
    "paths": "request.path",
}
"""The attribute that each field of a source or an operation matches."""
ACCOUNT = Variable("source", "account")
AUTHENTICATED = Comparison(Variable("source", "request", "mutual TLS"), "exists")
"""Stands for the condition under which the target sees the client's identity, which depends on the port."""
WELL_FORMED = all_of(
    [
        Comparison(Variable("source", "request", "request.path"), "starts with", ("/",)),
        *(
            Comparison(Variable("source", "request", f"request.{part}"), "exists")
            for part in ("method", "host")
        ),
    ]
)


@dataclass(frozen=True)
class RuleReader:
    """Converts the rules of one AuthorizationPolicy into conditions, as one `Filter` evaluates them.

    ``trust_domains`` are that of the mesh and its aliases.
    """

    policy: str
    namespace: str
    allows: bool
    filter: Filter
    trust_domains: Sequence[str]

    def condition(self, rule: Object) -> Condition:
        """Returns when a rule matches: any of its sources, any of its operations, and all of its conditions."""
        sources = [_fields(entry.get("source")) for entry in rule.get("from") or ()]
        operations = [_fields(entry.get("operation")) for entry in rule.get("to") or ()]
        when = _fields_of_when(rule)
        # If the filter cannot see an attribute, such as the path on a TCP port, Istio drops an
        # ALLOW rule. From a DENY rule it drops only that attribute.
        if self.allows:
            for fields in (*sources, *operations, when):
                if any(self._is_invisible(key) for key, _, _ in fields):
                    return False  # the whole rule is dropped

        parts = []
        for alternatives in (sources, operations, [when]):
            if alternatives:
                parts.append(any_of(map(self._all, alternatives)))

        doubts = unknown_fields(rule, {"from", "to", "when"}, self.policy)
        return all_of([*parts, *doubts])

    def _is_invisible(self, key: str) -> bool:
        """Returns whether the filter cannot see an attribute."""
        if self.filter == "ztunnel" and key in {"remote.ip", "connection.sni"}:
            return True
        return self.filter != "http" and key.startswith("request.")

    def _all(self, fields: Sequence[_Field]) -> Condition:
        parts: list[Condition] = []
        for key, values, negated in fields:
            if not self._is_invisible(key):
                match = any_of(self._match(key, str(value)) for value in values)
                parts.append(negate(match) if negated else match)
            elif self.filter == "ztunnel":
                # A sidecar denies without the attribute; ztunnel may skip the rule.
                parts.append(Unknown(f"{key} in {self.policy}, which ztunnel cannot see"))
        return all_of(parts)

    def _match(self, key: str, value: str) -> Condition:
        """Returns when an attribute, such as ``source.ip``, matches one value."""
        if key in {
            "source.principal",
            "source.namespace",
            "source.serviceAccount",
            "source.trustDomain",
        }:
            return all_of([AUTHENTICATED, self._identity(key, value)])
        if key in {"source.ip", "destination.ip"}:
            return within("source" if key == "source.ip" else "target", [value])
        if key == "destination.port":
            return tcp_ports(value)
        if key.startswith("request.auth."):
            has_token = Comparison(Variable("source", "request", "token"), "exists")
            return all_of(
                [has_token, Unknown(f"whether the client has a token that {self.policy} asks for")]
            )

        if key.startswith("request.") and not (key == "request.path" and "{" in value):
            name = "request.host" if key.lower() == "request.headers[host]" else key.lower()
            return _pattern(
                Variable("source", "request", name),
                value.lower() if name == "request.host" else value,
            )

        return Unknown(f"the value of {key} in {self.policy}")

    def _identity(self, key: str, value: str) -> Condition:
        """Returns when the identity in the client's certificate matches one value."""
        if key == "source.principal":
            return BySourceNamespace(partial(_principal, value, self.trust_domains))
        if key == "source.trustDomain":
            return any(_pattern(ACCOUNT, value).holds(domain) for domain in self.trust_domains)
        if key == "source.serviceAccount":
            namespace, _, name = value.rpartition("/")
            namespace = namespace or self.namespace
            return all_of(
                [equals("source", "namespace", namespace), equals("source", "account", name)]
            )
        if self.filter == "ztunnel" or "*" not in value:
            return _pattern(Variable("source", "namespace"), value)

        # A sidecar matches the wildcard against the whole identity, where it can run past the namespace.
        pattern = re.compile(".*".join(map(re.escape, value.split("*"))) + "/")
        return BySourceNamespace(lambda namespace: bool(pattern.match(f"{namespace}/sa/")))


def _fields(entry: Object | None) -> list[_Field]:
    """Returns the fields of a source or an operation."""
    fields = []
    for field, values in (entry or {}).items():
        negated = field.startswith("not")
        name = field[3:4].lower() + field[4:] if negated else field  # notPorts becomes ports
        if values:
            fields.append((ATTRIBUTES.get(name, field), values, negated))
    return fields


def _fields_of_when(rule: Object) -> list[_Field]:
    fields = []
    for entry in rule.get("when") or ():
        for field in ("values", "notValues"):
            if entry.get(field):
                fields.append((entry["key"], entry[field], field == "notValues"))
    return fields


def _pattern(variable: Variable, value: str) -> Comparison:
    """Converts Istio's string match, in which ``*`` is a wildcard only at the start or the end."""
    if value == "*":
        return Comparison(variable, "exists")
    if value.startswith("*"):
        return Comparison(variable, "ends with", (value[1:],))
    if value.endswith("*"):
        return Comparison(variable, "starts with", (value[:-1],))

    return Comparison(variable, "in", (value,))


def _principal(value: str, trust_domains: Sequence[str], namespace: str) -> Condition:
    """Returns for which service accounts of a namespace ``DOMAIN/ns/NAMESPACE/sa/ACCOUNT`` matches the value."""
    domain, _, rest = value.partition("/")
    # In a whole principal, cluster.local and the aliases stand for the mesh's trust domain.
    if value.count("/") == 4 and domain in {"cluster.local", *trust_domains}:
        value = f"{trust_domains[0]}/{rest}"

    head = f"{trust_domains[0]}/ns/{namespace}/sa/"
    if value.startswith("*"):
        start, slash, account = value[1:].rpartition("/")
        if not slash:
            return _pattern(ACCOUNT, value)
        return head.endswith(start + slash) and equals("source", "account", account)
    if value.endswith("*") and head.startswith(value[:-1]):
        return True

    return value.startswith(head) and _pattern(ACCOUNT, value.removeprefix(head))
