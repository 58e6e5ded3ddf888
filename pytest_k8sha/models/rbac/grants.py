"""Traces an authorizer's reason back to the binding, the role and the rule that allowed a request.

The RBAC authorizer gives a reason such as this one, where ``shop`` is the namespace::

    RBAC: allowed by RoleBinding "devs/shop" of ClusterRole "edit" to Group "developers"

`explain` extends a reason with the matching rule, and says where that comes from.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.safety.guard import escape
from pytest_k8sha.core.text import shorten
from pytest_k8sha.models.rbac.access_types import Rule
from pytest_k8sha.models.rbac.default_permissions import WithDistributions
from pytest_k8sha.models.rbac.rbac_rules import subject_name

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.models.diagnosis.failure_state.object_reader import Reader
    from pytest_k8sha.models.rbac.access_types import Pair
    from pytest_k8sha.models.tenants.tenant import Persona

RBAC_REASON = re.compile(
    r'allowed by (?P<binding>RoleBinding|ClusterRoleBinding) "(?P<name>[^"]+)" of (?P<role>Role|ClusterRole) '
    r'"(?P<rolename>[^"]+)" to (?P<subject>\w+) "(?P<who>[^"]+)"'
)
"""The reason format of the RBAC authorizer (plugin/pkg/auth/authorizer/rbac/rbac.go, `clusterRoleBindingDescriber`)."""

_API = "rbac.authorization.k8s.io/v1"

_DEFAULT = "kubernetes.io/bootstrapping"
"""The label of the bootstrap roles and bindings, such as system:basic-user. The API server reconciles them at
startup."""

_ALL_USERS = ("Group system:authenticated", "Group system:unauthenticated")
_KUBERNETES_BINDINGS: dict[str, tuple[str, ...]] = {
    "system:basic-user": _ALL_USERS[:1],
    "system:discovery": _ALL_USERS[:1],
    "system:public-info-viewer": _ALL_USERS,
    "system:service-account-issuer-discovery": ("Group system:serviceaccounts",),
    "system:cluster-trust-bundle-discovery": ("Group system:serviceaccounts",),
    "kubeadm:bootstrap-signer-clusterinfo": ("User system:anonymous",),
}
DEFAULT_BINDINGS = WithDistributions(_KUBERNETES_BINDINGS, lambda distribution: distribution.roles)
"""The roles that Kubernetes, kubeadm and distributions bind to everybody, with the subjects. Clients need them."""


class _Origin(NamedTuple):
    """Where the rule of a role comes from."""

    aggregated_from: str = ""
    is_default: bool = False
    """Whether it is a rule of a default role, such as `edit`."""

    def __str__(self) -> str:
        text = ""
        if self.aggregated_from:
            text = f', which it aggregates from ClusterRole "{self.aggregated_from}"'
        return f"{text}, of Kubernetes itself" if self.is_default else text


@dataclass(frozen=True)
class Explanation:
    """Why a request is allowed: the reason of the authorizer, with the matching rule if that was found."""

    text: str
    origin: _Origin = field(default_factory=_Origin)

    def __str__(self) -> str:
        return self.text


def objects_in(reason: str) -> tuple[ObjectRef, ...]:
    """Returns the binding in a reason of the authorizer and its subject, as the related objects of a finding. Empty if
    RBAC did not allow the request."""
    grant = RBAC_REASON.search(reason)
    if not grant:
        return ()

    name, _, namespace = grant["name"].partition("/")  # the name of a binding has no slash
    binding = ObjectRef(grant["binding"], name, namespace, _API)
    if grant["subject"] != "ServiceAccount":
        return binding, ObjectRef.for_name(grant["who"], grant["subject"])

    account, _, home = grant["who"].partition("/")
    return binding, ObjectRef("ServiceAccount", account, home)


def grant_of(finding: Finding) -> tuple[ObjectRef, ...]:
    """Returns the binding that allowed the request of a finding, and its subject. Empty if the finding has none."""
    if finding.object is None:  # a user's check can only quote the reason
        return objects_in(finding.seen)

    bindings = [ref for ref in finding.related if ref.kind in {"RoleBinding", "ClusterRoleBinding"}]
    subjects = [ref for ref in finding.related if ref.kind in {"User", "Group", "ServiceAccount"}]
    if bindings and subjects:
        return (bindings[0], subjects[-1])
    return ()


def authorizer_name(subject: ObjectRef) -> str:
    """Returns the subject of a binding as ``User NAME`` or ``Group NAME``."""
    if subject.kind == "ServiceAccount":
        return f"User system:serviceaccount:{subject.namespace}:{subject.name}"
    return str(subject)


def granted_by(reason: str) -> tuple[str, str, str] | None:
    """Returns the namespace and name of the binding in a reason, and the `authorizer_name` of its subject."""
    grant = objects_in(reason)
    if not grant:
        return None

    binding, subject = grant
    return binding.namespace, binding.name, authorizer_name(subject)


def explain(cluster: ConnectedCluster, reason: str, pair: Pair | None = None) -> Explanation:
    """Extends the reason with the rule that matches ``pair``, if any, and the role that it is aggregated from."""
    grant = RBAC_REASON.search(reason)
    if not grant or pair is None:
        return Explanation(reason)

    # The reason names a RoleBinding as "BINDING/NAMESPACE", and its Role is in that namespace.
    namespace = grant["name"].partition("/")[2] if grant["role"] == "Role" else ""
    try:
        role = cluster.resource(_API, grant["role"]).find(grant["rolename"], namespace)
    except K8shaError:
        return Explanation(reason)

    for data in (role or {}).get("rules") or []:
        if Rule.of(data).matches(pair):
            origin = _origin_of_rule(cluster, role or {}, pair)
            return Explanation(f"{reason}, by the rule {format_rule(data)}{origin}", origin)
    return Explanation(reason)


def _origin_of_rule(cluster: ConnectedCluster, role: dict[str, Any], pair: Pair) -> _Origin:
    """Returns the role that an aggregated rule comes from, and whether that is a default role of Kubernetes."""
    try:
        sources = [*_sources(cluster.snapshot.list(_API, "ClusterRole"), role, pair, set())]
    except K8shaError:
        return _Origin()

    # Prefer a default role: its rule remains even if the other source is deleted.
    source = next((s for s in sources if is_default(s)), next(iter(sources), role))
    aggregated_from = "" if source is role else name_of(source)
    return _Origin(aggregated_from, is_default(source))


def _sources(
    roles: Sequence[dict[str, Any]], role: dict[str, Any], pair: Pair, visited: set[str]
) -> Iterator[dict[str, Any]]:
    """Yields the non-aggregated roles that contribute a matching rule to ``role``.

    Roles can aggregate each other, so ``visited`` collects the names of those that were already followed.
    """
    visited.add(name_of(role))
    selectors = (role.get("aggregationRule") or {}).get("clusterRoleSelectors") or []
    for other in roles:
        if name_of(other) in visited:
            continue
        if not any(selects(selector, labels_of(other)) for selector in selectors):
            continue

        if other.get("aggregationRule"):
            yield from _sources(roles, other, pair, visited)
        elif any(Rule.of(data).matches(pair) for data in other.get("rules") or []):
            yield other


def is_default(obj: Mapping[str, Any]) -> bool:
    """Whether the API server reconciles this role or binding."""
    return _DEFAULT in labels_of(obj)


def format_rule(rule: Mapping[str, Any]) -> str:
    """A rule in one line: ``[get list] on [secrets] of [""]``."""

    def joined(key: str) -> str:
        return " ".join(entry or '""' for entry in rule.get(key) or [])

    if rule.get("nonResourceURLs"):
        return f"[{joined('verbs')}] on [{joined('nonResourceURLs')}]"

    names = f" named [{joined('resourceNames')}]" if rule.get("resourceNames") else ""
    return f"[{joined('verbs')}] on [{joined('resources')}] of [{joined('apiGroups')}]{names}"


# --- for the diagnostics ---------------------------------------------------------------------------------------------

MAX_FINDINGS = 8
"""The maximum number of findings to diagnose. Findings with the same grant count once."""
MAX_RULES = 12
SECTION = "who allowed this"


def tell(reader: Reader, findings: Iterable[Finding], personas: Iterable[Persona]) -> None:
    """Reports the binding, role and rules behind each failed finding. Also reports every binding of the personas
    involved, to show what the findings omit."""
    reader.at = SECTION
    listed = list(findings)
    grants: dict[tuple[ObjectRef, ...], Finding] = {}
    for finding in listed:
        grant = grant_of(finding)
        if grant:
            grants.setdefault(grant, finding)

    for (binding, subject), finding in list(grants.items())[:MAX_FINDINGS]:
        _report_binding(reader, binding, subject, finding)

    if len(grants) > MAX_FINDINGS:
        reader.missing.append(f"{SECTION}: {len(grants) - MAX_FINDINGS} more grants")

    refs: set[ObjectRef] = set()
    for finding in listed:
        if finding.object:
            refs.update((finding.object, *finding.related))

    # A user's check may name a persona only in the text of its subject.
    subjects = "\n".join(finding.subject for finding in listed if finding.object is None)
    affected = []
    for persona in personas:
        own_refs = {persona.ref, ObjectRef.for_name(persona.user, "User")}
        if persona.user in subjects or own_refs & refs:
            affected.append(persona)

    if affected:
        _report_personas(reader, affected[:MAX_FINDINGS])


def _report_binding(reader: Reader, ref: ObjectRef, subject: ObjectRef, finding: Finding) -> None:
    title = shorten(finding.subject, 160)
    name, grantee = (
        f"{each.kind} {each.name}/{each.namespace}".removesuffix("/") for each in (ref, subject)
    )
    reader.tell(SECTION, f"{title} — {grantee} by {name}")
    try:
        binding = reader.get(_path(ref.kind, ref.name, ref.namespace))
        role_ref = binding["roleRef"]
        role = reader.get(_path(role_ref["kind"], role_ref["name"], ref.namespace))
    except K8shaError as error:
        reader.missing.append(f"{SECTION}: {name}: {error}")
        return

    reader.tell(SECTION, f"· {name}: {_origin(binding)}", notable=True)
    reader.tell(SECTION, f"· {role_ref['kind']} {role_ref['name']}: {_origin(role)}")
    for rule in (role.get("rules") or [])[:MAX_RULES]:
        formatted = format_rule(rule)
        mark = ", which allows it" if formatted in finding.seen else ""
        reader.tell(SECTION, f"·· {formatted}{mark}", notable=bool(mark))


def _report_personas(reader: Reader, personas: list[Persona]) -> None:
    section = "what else these subjects may"
    kinds = ("rolebindings", "clusterrolebindings")
    bindings = [
        binding
        for plural in kinds
        for binding in reader.list(section, f"/apis/{_API}/{plural}") or []
    ]
    for persona in personas:
        for binding in bindings:
            if not is_default(binding) and _binds(binding, persona):
                meta = binding["metadata"]
                ref = binding["roleRef"]
                where = f"in {meta['namespace']}" if meta.get("namespace") else "everywhere"
                role = f"{ref['kind']} {ref['name']}"
                reader.tell(
                    section, f"{persona} {where}: {role} by {meta['name']}; {_origin(binding)}"
                )


def _binds(binding: dict[str, Any], persona: Persona) -> bool:
    namespace = binding["metadata"].get("namespace", "")
    for subject in binding.get("subjects") or []:
        names = persona.groups if subject["kind"] == "Group" else (persona.user,)
        if subject_name(subject, namespace) in names:
            return True
    return False


def _path(kind: str, name: str, namespace: str) -> str:
    where = f"namespaces/{namespace}/" if kind in {"Role", "RoleBinding"} else ""
    return f"/apis/{_API}/{where}{kind.lower()}s/{escape(name)}"


def _origin(obj: dict[str, Any]) -> str:
    """Describes when the object was created, and its field managers."""
    managers = dict.fromkeys(
        str(entry.get("manager")) for entry in obj["metadata"].get("managedFields") or []
    )
    return f"created {obj['metadata'].get('creationTimestamp', '?')}, written by {', '.join(managers) or 'unknown'}"
