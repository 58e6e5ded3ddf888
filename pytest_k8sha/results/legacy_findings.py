"""Reads from the text of a finding what its fields do not say. No other module parses a finding's messages.

Findings of earlier releases have no object, and neither do those of users' checks that pass a string as the subject.
In earlier releases, a result has no ``reason_code``, a scenario no ``subject``, and the event of a drill no ``fault``.

Releases before cause codes identified a finding by the text of its subject and its cause. `legacy_findings.toml` holds
those texts, so the mapping onto today's codes and names does not depend on the current wording.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from functools import cache, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.names import DNS_LABEL
from pytest_k8sha.core.model import ObjectRef, Verdict

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.reason_code import ReasonCode

TABLE = Path(__file__).with_suffix(".toml")
_WORDS = re.compile(r"[^\s,;:+()\[\]'\"]+")
_OPEN_PORTS = re.compile(r" → [^,]+, ([^(]+) \(")
_GRANT = re.compile(r'allowed by ((?:Cluster)?RoleBinding) "([^"]+)" of ((?:Cluster)?Role "[^"]+")')
"""The reason that the RBAC authorizer gives. It writes a RoleBinding as ``NAME/NAMESPACE``."""

NAME = DNS_LABEL
_LABEL = "[a-z0-9][a-z0-9…-]*"
"""Like `NAME`, with a placeholder for a random part."""
_REF = re.compile(rf"([A-Z]\w+) (?:({_LABEL})/)?(\S+)")
"""A whole reference, such as ``Deployment shop/web`` or ``Node a``."""
_NAMESPACED = re.compile(rf"\b[A-Z]\w+ {_LABEL}/[^\s,;:()]+")
"""A namespaced object anywhere in a text."""
_LEADING_OBJECT = re.compile(
    rf"(?:users of )?(\w[\w.]*) ({_LABEL})/([a-z0-9](?:[a-z0-9.…-]*[a-z0-9…])?)"
)
_LEADING_NAMESPACE = re.compile(rf"(?:[Nn]amespace )({_LABEL})|({_LABEL})(?=$|[:,] | ->)")
"""The namespace in ``Namespace shop``, or in ``shop: …``."""
_LEADING_TENANT = re.compile(r"(?:tenants? .+ → )?tenant ([^\s,:]+)")
"""The tenant in ``tenant acme``, or the destination in ``tenant acme → tenant globex``."""
_PERSONA = re.compile(r"[\w -]+ \(([^\s()]+)\)")
"""A persona with its user name, such as ``acme developer (ada)``."""
_BINDING = re.compile(r"\b(?:Cluster)?RoleBinding [^\s,]+")
_WORKLOAD_OF_BUDGET = re.compile(
    rf"(?: replicas \(|allows no eviction of )({_NAMESPACED.pattern})(?:\)|, because)"
)
_CONNECTION_TARGET = re.compile(rf" → ({_LABEL})/")
"""The namespace after the arrow in ``… → shop/web``."""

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


def fields(
    name: str, code: str, message: str, remedy: str
) -> tuple[ObjectRef, tuple[ObjectRef, ...], str]:
    """Returns ``object``, ``related`` and ``symptom_of`` of a failed finding."""
    ref = _object(name)
    related = []
    if ref.kind == "PodDisruptionBudget" and (workload := _WORKLOAD_OF_BUDGET.search(message)):
        related.append(parse_ref(workload[1]))
    # An autoscaler usually has the name of its workload.
    if code == "single-replica" and "minReplicas" in remedy:
        related.append(ObjectRef("HorizontalPodAutoscaler", ref.name, ref.namespace, ""))

    grant = _GRANT.search(message)
    if grant:
        kind, binding_name, _ = grant.groups()
        binding, _, namespace = binding_name.partition("/")
        related.append(ObjectRef(kind, binding, namespace, ""))
    elif match := _BINDING.match(name) or _BINDING.search(code):
        related.append(parse_ref(match[0]))

    persona = _PERSONA.match(name)
    if persona:
        related.append(ObjectRef.for_name(persona[1], "User"))
    if " → tenant " in name and (targets := _CONNECTION_TARGET.findall(message)):
        related.append(ObjectRef.for_namespace(min(targets)))

    symptom_of = "single-replica" if "minAvailable: 1 of 1 " in message else ""
    return ref, tuple(other for other in related if other != ref), symptom_of


@lru_cache(maxsize=16_384)
def _object(name: str) -> ObjectRef:
    """Returns the object that the name of a finding refers to: a tenant, a namespaced object, a cluster or another."""
    tenant = _LEADING_TENANT.match(name)
    if tenant:
        return ObjectRef.for_name(tenant[1], "Tenant")

    match = _NAMESPACED.search(name) or _PERSONA.match(name)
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


def is_scaled_to_zero(finding: Finding) -> bool:
    """Whether a finding without a code says that its workload has no replicas."""
    return not finding.code and "scaled to 0" in finding.seen


def is_about_zone(finding: Finding) -> bool:
    """Whether a finding of the experiment that stops a zone or a node names a zone."""
    return _ZONE.search(finding.seen) is not None


def meets(condition: str, message: str) -> bool:
    """Evaluates the key ``only_if`` of a cause."""
    return condition in message


# --- the reasons of results -------------------------------------------------------------------------------------------


def has_unknown_requirement(check: str, reason: str, code: ReasonCode | None) -> bool:
    """Whether the reason of an earlier release or of a user's test says that a requirement could not be read.

    A user's test can pass on a text of `Capabilities.missing`, which has no code.
    """
    if "it is unknown whether this cluster has it" not in reason:
        return False
    if code is None:
        return True

    from pytest_k8sha.core.catalogue.check_index import bundled_checks

    return check not in bundled_checks()


def without_cluster(reason: str, cluster: str) -> str:
    """Returns the reason of a result without the name of its cluster at the start, for display."""
    return reason.removeprefix(f"cluster {cluster}: ")


def is_refused_folder(reason: str) -> bool:
    """Whether the linter skipped a folder because a program refused it, in a release without LNT-121."""
    return reason.startswith(("helm failed;", "kustomize failed;", "kubectl failed;"))


def has_reason_from_findings(reason: str, findings: Iterable[Finding]) -> bool:
    """Whether the reason of a result comes from its findings, and not from an error."""
    if reason.startswith("every subject was skipped"):
        return True

    inconclusive = [finding for finding in findings if finding.verdict is Verdict.INCONCLUSIVE]
    return bool(inconclusive) and reason.startswith(f"{inconclusive[0].subject}: ")


# --- drills and rehearsals --------------------------------------------------------------------------------------------


def fault_before(recovery: str) -> str:
    """Returns the step that began an outage, from a text such as ``3 s after STEP, and after LATER STEP``."""
    return recovery.partition(" s after ")[2].partition(", and after ")[0]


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


# --- cause codes ------------------------------------------------------------------------------------------------------


@cache
def _table() -> dict[str, dict[str, str]]:
    return tomllib.loads(TABLE.read_text("utf-8"))


@cache
def _subjects() -> list[tuple[re.Pattern[str], str]]:
    """Returns the pattern of each earlier subject, with the template of its current name."""
    return [(re.compile(pattern), name) for pattern, name in _table()["subjects"].items()]


@cache
def _causes() -> dict[str, re.Pattern[str]]:
    """Returns, by cause code, the pattern of the text that earlier releases wrote for it."""
    return {code: re.compile(pattern, re.DOTALL) for code, pattern in _table()["causes"].items()}


def names(stored: str) -> list[str]:
    """Returns a stored subject, followed by each name that a check may report for the same object now."""
    renamed = (
        match.expand(name) for pattern, name in _subjects() if (match := pattern.fullmatch(stored))
    )
    return list(dict.fromkeys([stored, *renamed]))


def has_code(name: str, cause: str, code: str) -> bool:
    """Whether a stored subject and cause describe the cause that ``code`` stands for.

    The stored text must have each value of the code too: ``missing-request:cpu,memory`` does not match a finding that
    named only ``cpu``.
    """
    return _describes(name, cause, code) or all(
        _describes(name, cause, part) for part in code.split(",")
    )


def _describes(name: str, cause: str, code: str) -> bool:
    """Whether a stored subject and cause match the table's pattern for one code."""
    text = f"{name}: {cause}"
    causes = _causes()
    kind, _, values = code.partition(":")
    # The table may have a pattern for each single value.
    keys = [f"{kind}:{value}" for value in values.split(",")]
    if all(key in causes for key in keys):
        return all(causes[key].search(text) for key in keys)

    # Otherwise the longest prefix of the code has the pattern, whose groups must hold the remaining values.
    key = code
    while key and key not in causes:
        key = key.rpartition(":")[0]

    values = code[len(key) + 1 :]
    return bool(key) and any(
        _has_values(match, values, len(name)) for match in causes[key].finditer(text)
    )


def _has_values(match: re.Match[str], values: str, subject_end: int) -> bool:
    """Whether the groups of a match hold the colon-separated values of a code, in order. A ``*`` in the subject stands
    for any value. The group named ``exact`` must hold the same words in the same order."""
    groups = [number for number, group in enumerate(match.groups(), 1) if group is not None]
    for number, value in zip(groups, values.split(":", len(groups) - 1), strict=False):
        stored = _WORDS.findall(match[number])
        current = _WORDS.findall(value)
        if number == match.re.groupindex.get("exact") and stored != current:
            return False

        is_in_subject = match.end(number) <= subject_end
        patterns = stored if is_in_subject else []
        for term in current:
            if term not in stored and not any(fnmatchcase(term, pattern) for pattern in patterns):
                return False
    return True


def access_code(name: str, cause: str) -> str:
    """Returns the cause code for the stored text of a finding about permissions or connections; otherwise empty."""
    text = f"{name}: {cause}"
    causes = _causes()
    match = causes["access-allowed"].search(text)
    if match:
        listed = match[1].replace(", ", ",").replace("; ", ";")
        if match[2]:
            return f"access-allowed:{listed}:{match[2]}"
        return f"access-allowed:{listed}"

    match = causes["permission-granted"].search(text)
    if match:
        return f"permission-granted:{match[1].replace(', ', ',')}"

    for kind in ("ingress-not-isolated", "ingress-from-all-namespaces"):
        match = causes[kind].search(text)
        if match:
            return f"{kind}:{','.join(_OPEN_PORTS.findall(match[1]))}"
    return ""


def without_count(code: str) -> tuple[str, int]:
    """Splits off the number of further resources, with which earlier releases ended a code after twelve of them."""
    listed, _, count = code.rpartition(":")
    return (listed, int(count)) if count.isdecimal() else (code, 0)


def granted_by(cause: str) -> tuple[str, str]:
    """Returns the kind of binding and the role in the RBAC authorizer's reason, which the stored text quotes."""
    grant = _GRANT.search(cause)
    return (grant[1], grant[3]) if grant else ("", "")


def is_known(name: str, cause: str) -> bool:
    """Whether the table has a code for a stored subject and cause. Entries that match any text do not count."""
    return any(
        pattern.search(f"{name}: {cause}") and not pattern.search("a: b")
        for pattern in _causes().values()
    )


def search_fields(subject: str, remedy: str) -> tuple[str, str, str] | None:
    """Returns the caller, the remedy and the replay command of a fault search's finding, if it is one."""
    caller, arrow, _ = subject.partition(" -> ")
    advice, _, command = remedy.partition("; replay: `")
    if not arrow or not command:
        return None
    return caller, advice, command.removesuffix("`")
