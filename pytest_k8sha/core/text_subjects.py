"""Reads objects, namespaces and tenants from subjects and sentences that are only a text.

A check can pass a string as the subject, and its finding then has no object. Where a finding has one, that counts.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.names import DNS_LABEL
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

NAME = DNS_LABEL
LABEL = "[a-z0-9][a-z0-9…-]*"
"""Like `NAME`, with a placeholder for a random part."""
_REF = re.compile(rf"([A-Z]\w+) (?:({LABEL})/)?(\S+)")
"""A whole reference, such as ``Deployment shop/web`` or ``Node a``."""
NAMESPACED = re.compile(rf"\b[A-Z]\w+ {LABEL}/[^\s,;:()]+")
"""A namespaced object anywhere in a text."""
_LEADING_OBJECT = re.compile(
    rf"(?:users of )?(\w[\w.]*) ({LABEL})/([a-z0-9](?:[a-z0-9.…-]*[a-z0-9…])?)"
)
_LEADING_NAMESPACE = re.compile(rf"(?:[Nn]amespace )({LABEL})|({LABEL})(?=$|[:,] | ->)")
"""The namespace in ``Namespace shop``, or in ``shop: …``."""
_LEADING_TENANT = re.compile(r"(?:tenants? .+ → )?tenant ([^\s,:]+)")
"""The tenant in ``tenant acme``, or the destination in ``tenant acme → tenant globex``."""
PERSONA = re.compile(r"[\w -]+ \(([^\s()]+)\)")
"""A persona with its user name, such as ``acme developer (ada)``."""

_NAMESPACES = (
    re.compile(rf"\b[A-Z]\w+ ({NAME})/[a-z0-9]"),
    re.compile(rf"^[Nn]amespace ({NAME})(?![\w-])"),
    re.compile(rf"\bsystem:serviceaccounts?:({NAME})"),
    re.compile(rf"^({NAME}): pod-security\."),
)
_PREFIX = re.compile(rf"(?:[\w.]+ )?({NAME})/|({NAME})(?::|$)")
"""What may be a namespace at the start of ``shop/web``, ``Pod shop/web`` or ``shop: …``."""
_LAST_TENANT = re.compile(rf".*\btenant ({NAME})")
_DESTINATION = re.compile(r"→ ((?:tenant |namespace )?\S+)")
_ANY_NAMESPACE = re.compile(r"and \d+ more|cluster-wide|cluster scope|several namespaces")
_IN_PATTERN = re.compile(r"[\w.]+ ([^\s/]+)/[^\s,:]+")
_IN_SENTENCE = re.compile(r"\b[A-Z][\w.]* [a-z0-9-]+/[a-z0-9.-]*[a-z0-9]")
_WORST_OF = re.compile(r" \(worst of \d+ scenarios\)$")
_ZONE = re.compile(r"\b(?:of|in) zone \S")

# --- objects ----------------------------------------------------------------------------------------------------------


@lru_cache(maxsize=16_384)
def object_in(name: str) -> ObjectRef:
    """Returns the object that the name of a finding refers to: a tenant, a namespaced object, a cluster or another."""
    tenant = _LEADING_TENANT.match(name)
    if tenant:
        return ObjectRef.for_name(tenant[1], "Tenant")

    match = NAMESPACED.search(name) or PERSONA.match(name)
    if match:
        return parse_ref(match[0])
    if name.startswith("cluster "):
        return ObjectRef.for_name(name.removeprefix("cluster "), "Cluster")
    return parse_ref(name)


def parse_ref(text: str) -> ObjectRef:
    """Parses a text such as ``Deployment shop/web``. It is the inverse of ``str(ref)``, without the API version."""
    match = _REF.fullmatch(text)
    if match:
        kind, namespace, name = match.groups()
        return ObjectRef(kind, name, namespace or "", "")
    return ObjectRef.for_name(text)


def namespaced_object(ref: ObjectRef | None, text: str) -> ObjectRef | None:
    """Returns ``ref`` if it is namespaced. If it is missing or has no kind, returns the namespaced object at the start
    of a text, such as ``Deployment shop/web container web``."""
    if ref and ref.kind:
        return ref if ref.namespace else None

    match = _LEADING_OBJECT.match(text)
    if not match:
        return None

    kind, namespace, name = match.groups()
    return ObjectRef(kind, name, namespace, "")


def recorded_object(finding: Mapping[str, Any]) -> ObjectRef | None:
    """Like `namespaced_object`, for the data of a finding."""
    ref = ObjectRef(**finding["object"]) if "object" in finding else None
    return namespaced_object(ref, finding.get("name") or finding["subject"])


def objects_in(sentence: str) -> list[str]:
    """Returns the namespaced objects that a sentence names, such as ``Deployment shop/web``."""
    return _IN_SENTENCE.findall(sentence)


def is_about_zone(finding: Finding) -> bool:
    """Whether a finding of the experiment that stops a zone or a node names a zone."""
    return _ZONE.search(finding.seen) is not None


# --- sentences of rehearsals ------------------------------------------------------------------------------------------


def topic_of(sentence: str) -> str:
    """Returns the first namespaced object of a sentence, or else the sentence without its numbers."""
    objects = objects_in(sentence)
    return objects[0] if objects else re.sub(r"\d+", "", sentence)


def without_scenario_count(statement: str) -> str:
    """Returns what a finding says about its worst scenario, in the words of that scenario's summary."""
    return _WORST_OF.sub("", statement)


# --- namespaces and tenants -------------------------------------------------------------------------------------------


def namespace_in(name: str) -> str:
    """Returns the namespace of the object or the service account in a finding's name. Empty if it has none."""
    for pattern in _NAMESPACES:
        match = pattern.search(name)
        if match:
            return match[1]
    return ""


def leading_namespace(name: str) -> str:
    """Returns the namespace at the start of a name, for a finding that is known to be about a namespace."""
    match = _LEADING_NAMESPACE.match(name)
    return match[1] or match[2] if match else ""


def possible_namespace(subject: str, suite: str) -> str:
    """Returns the word of a subject that is its namespace, provided that the cluster has one of that name."""
    match = _PREFIX.match(subject)
    if match and (match[1] or suite == "tenancy"):
        return match[1] or match[2]
    return ""


def namespace_in_pattern(subject: str) -> str:
    """Returns the namespace of the object at the start of an exception's subject. It can contain ``*``."""
    match = _IN_PATTERN.match(subject)
    return match[1] if match else ""


def tenant_in(name: str) -> str:
    """Returns the last tenant in a finding's name. Empty if it has none."""
    match = _LAST_TENANT.match(name)
    return match[1] if match else ""


def destinations(finding: Finding) -> str | None:
    """Returns the destinations of a connection, one on each line. None for any other finding."""
    if "→" not in finding.subject:
        return None
    return "\n".join(_DESTINATION.findall(f"{finding.subject}\n{finding.seen}"))


def concerns_any_namespace(finding: Finding) -> bool:
    """Whether a finding about access applies to namespaces that it does not list."""
    return _ANY_NAMESPACE.search(f"{finding.subject}\n{finding.name}\n{finding.seen}") is not None
