"""Rules for AuthorizationPolicies, RequestAuthentications and PeerAuthentications."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import FieldPath, Rule, lint_rule, name_of, redact_text, value_at
from pytest_k8sha.lint.for_systems.mistakes import IGNORED
from pytest_k8sha.systems.istio import mesh_objects
from pytest_k8sha.systems.istio.mesh_objects import (
    NEVER_MATCHES,
    REFUSED,
    SECURITY,
    mesh_of,
    selector_of,
    spec_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope
    from pytest_k8sha.lint.engine.finding import Severity
    from pytest_k8sha.systems.istio.mesh_objects import MeshObjects

OPEN_ACCESS = Rule(
    "LNT-035",
    "warning",
    "An access policy that does not protect",
    "Unwanted requests pass.",
    "correct the policy",
    not_broken=("mesh-wide-allow", "token-not-required"),
)

# Such as "cluster.local/ns/shop/sa/web". The groups are the trust domain and the namespace.
_PRINCIPAL = re.compile(r"([^/*]+)/ns/([^/*]+)/sa/[^/]+")
_NEEDS_TOKEN = re.compile(r"[rR]equestPrincipals|request\.auth\.")
_HTTP_FIELDS = {"hosts", "notHosts", "methods", "notMethods", "paths", "notPaths"}


@lint_rule(IGNORED, REFUSED, NEVER_MATCHES, OPEN_ACCESS, kinds=[(SECURITY, "AuthorizationPolicy")])
def authorization_policy(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds rules that never match, or that allow more than their author meant."""
    mesh = mesh_of(scope)
    spec = spec_of(obj)
    at = FieldPath(obj, ("spec",))
    action = spec.get("action", "ALLOW")
    rules = spec.get("rules") or []
    yield from _selects_nothing(obj, mesh)
    if action in {"DENY", "CUSTOM"} and not rules:
        message = f"a {action} policy without rules matches no request"
        remedy = "to match all, write rules: [{}]"
        yield REFUSED.failed("no-rules", at / "action", message, remedy)

    has_target = spec.keys() & {"selector", "targetRef", "targetRefs"}
    allows_all = action == "ALLOW" and {} in rules and mesh_objects.is_enforced(obj)
    if allows_all and not has_target and namespace_of(obj) in mesh.root_namespaces:
        message = "its empty rule allows every request in the whole mesh, so no other ALLOW policy restricts anything"
        remedy = "give each workload an ALLOW policy for its callers, and then delete this one"
        yield OPEN_ACCESS.failed("mesh-wide-allow", at / "rules", message, remedy, "error")

    for index, rule in enumerate(rules):
        location = at / "rules" / index
        # One dash too many in YAML makes two rules of one: the first has only `from`, the next only `to`.
        is_split = (
            action == "ALLOW"
            and index
            and {tuple(rules[index - 1]), tuple(rule)} == {("from",), ("to",)}
        )
        if is_split and not _exempts_paths(rules[index - 1] | rule):
            message = "from and to are in separate rules, so the source may do anything, and any caller may do this"
            yield OPEN_ACCESS.failed(
                "split-rule", location, message, "if both must hold, remove the dash between them"
            )

        for number, entry in enumerate(rule.get("from") or []):
            yield from _source_mistakes(
                entry.get("source") or {}, mesh, location / "from" / number / "source"
            )

        for number, entry in enumerate(rule.get("to") or []):
            yield from _operation_mistakes(
                entry.get("operation") or {}, action, location / "to" / number / "operation"
            )


def _exempts_paths(rule: Object) -> bool:
    """Whether two rules have the usual form for requiring a token, except on paths such as that of a health check."""
    sources = {key for entry in rule["from"] for key in entry.get("source") or {}}
    return sources == {"requestPrincipals"} and all(
        value_at(entry, "operation.paths") for entry in rule["to"]
    )


def _source_mistakes(source: Object, mesh: MeshObjects, at: FieldPath) -> Iterator[Finding]:
    """Finds the principals of a source that no caller can have."""
    domains = {"cluster.local"}
    for settings in mesh.settings:
        domains.add(settings.get("trustDomain", ""))
        domains.update(settings.get("trustDomainAliases") or [])

    for index, principal in enumerate(source.get("principals") or []):
        location = at / "principals" / index
        match = _PRINCIPAL.fullmatch(principal)
        is_plain_name = {"/", "*", "$"}.isdisjoint(principal)
        if is_plain_name or principal.startswith(("spiffe://", "system:serviceaccount:")):
            remedy = "write TRUST-DOMAIN/ns/NAMESPACE/sa/ACCOUNT, without spiffe://"
            yield NEVER_MATCHES.failed(
                f"principal:{principal}", location, f"no caller is named {principal}", remedy
            )
        if not match:
            continue

        domain, namespace = match.groups()
        namespaces = source.get("namespaces") or ["*"]
        if namespace not in namespaces and "*" not in "".join(namespaces):
            message = f"{principal} never matches, because the source must also be in {', '.join(namespaces)}"
            remedy = "put the principals and the namespaces into separate sources"
            yield NEVER_MATCHES.failed(f"other-namespace:{principal}", location, message, remedy)

        # Without the mesh configuration, only another principal of this policy shows that the mesh
        # uses the default trust domain.
        is_domain_known = mesh.settings or "'cluster.local/" in str(at.obj["spec"])
        if is_domain_known and domain not in domains:
            message = (
                f"{principal} matches only if a cluster has the trust domain {domain}: a principal does not name "
                "the caller's cluster, and by default every cluster has cluster.local"
            )
            remedy = "use the trust domain of the mesh; to tell clusters apart, give their callers different accounts"
            yield NEVER_MATCHES.failed(
                f"trust-domain:{domain}", location, message, remedy, "warning"
            )


def _operation_mistakes(operation: Object, action: str, at: FieldPath) -> Iterator[Finding]:
    """Finds methods and paths that never match, and a DENY rule that also denies TCP."""
    for key in ("methods", "notMethods"):
        for method in operation.get(key) or []:
            if method != method.upper():
                message = f"methods are case-sensitive, so {method} matches no request"
                yield NEVER_MATCHES.failed(
                    f"method:{method}", at / key, message, f"write {method.upper()}"
                )

    for key in ("paths", "notPaths"):
        paths = operation.get(key) or []
        prefixes = tuple(path[:-1] for path in paths if path.endswith("*") and "*" not in path[:-1])
        for path in paths:
            shown = redact_text(path, "path")
            # A prefix in the list matches what was meant.
            if path.startswith("/") and path.startswith(prefixes):
                continue
            if "*" in path[1:-1] and "{*" not in path:
                message = f"* is a wildcard only at the start or the end, so {shown} matches only a literal *"
                yield NEVER_MATCHES.failed(
                    f"path:{shown}", at / key, message, "write {*} for a segment, {**} for many"
                )
            elif not path.startswith(("/", "*", "$", "{")):
                yield NEVER_MATCHES.failed(
                    f"path:{shown}", at / key, f"no path is {shown}", "start it with /"
                )

    if action == "DENY" and operation and operation.keys() <= _HTTP_FIELDS:
        message = (
            "a DENY rule with only HTTP fields denies every connection to a port that is not HTTP"
        )
        yield IGNORED.failed(
            "denies-tcp", at, message, "add the HTTP ports to the operation", "note"
        )


@lint_rule(OPEN_ACCESS, kinds=[(SECURITY, "RequestAuthentication")])
def request_authentication(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a RequestAuthentication whose token no AuthorizationPolicy requires.

    By itself, it rejects invalid tokens but accepts a request without any.
    """
    mesh = mesh_of(scope)
    namespace = namespace_of(obj)
    selector = selector_of(obj)
    yield from _selects_nothing(obj, mesh)
    for policy in filter(mesh_objects.is_enforced, scope.anywhere(SECURITY, "AuthorizationPolicy")):
        namespaces = {namespace, namespace_of(policy)}
        is_disjoint = any(
            selector.get(key, value) != value for key, value in selector_of(policy).items()
        )
        may_apply = (len(namespaces) == 1 or namespaces & mesh.root_namespaces) and not is_disjoint
        if may_apply and (
            spec_of(policy).get("action") == "CUSTOM"
            or _NEEDS_TOKEN.search(str(policy.get("spec")))
        ):
            return

    if spec_of(obj).get("jwtRules"):
        source = "" if mesh.is_cluster else " in the manifests"
        message = (
            f"it refuses only invalid tokens, and no AuthorizationPolicy{source} requires a token"
        )
        remedy = (
            'if every caller has a token, add requestPrincipals: ["*"] to the sources of the ALLOW policies of these '
            "pods, or create such a policy"
        )
        severity: Severity = "error" if mesh.is_cluster else "warning"
        yield OPEN_ACCESS.failed(
            "token-not-required", FieldPath(obj, ("spec", "jwtRules")), message, remedy, severity
        )


@lint_rule(IGNORED, REFUSED, OPEN_ACCESS, kinds=[(SECURITY, "PeerAuthentication")])
def peer_authentication(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a PeerAuthentication that selects no pod, that Istio refuses, or that competes with another."""
    yield from _selects_nothing(obj, mesh_of(scope))
    if selector_of(obj):
        return

    at = FieldPath(obj, ("spec",))
    if spec_of(obj).get("portLevelMtls"):
        yield REFUSED.failed(
            "ports-without-selector", at / "portLevelMtls", "it needs a selector", "add a selector"
        )

    mode = value_at(obj, "spec.mtls.mode")
    for other in scope.by_name(SECURITY, "PeerAuthentication", namespace_of(obj)).values():
        if not selector_of(other) and value_at(other, "spec.mtls.mode") != mode:
            message = (
                f"PeerAuthentication {name_of(other)} sets another mode "
                "for the namespace; only the oldest applies"
            )
            yield IGNORED.failed(
                "competing-policies", at, message, "keep one policy without a selector", "warning"
            )


def _selects_nothing(obj: Object, mesh: MeshObjects) -> Iterator[Finding]:
    """Finds a policy whose selector matches no pod of its namespace in the manifests.

    It skips the policies for gateways, which are usually installed separately, and those in the
    root namespace, which select pods everywhere.
    """
    selector = selector_of(obj)
    namespace = namespace_of(obj)
    if (
        mesh.is_cluster
        or not selector
        or namespace in mesh.root_namespaces
        or "istio" in "".join(selector)
    ):
        return

    pods = mesh.pods[namespace]
    if pods and not any(selector.items() <= pod.labels.items() for pod in pods):
        message = f"it selects no pod of {namespace} in the manifests, so it may protect nothing"
        at = FieldPath(obj, ("spec", "selector"))
        yield OPEN_ACCESS.failed(
            "selects-no-pod", at, message, "use the labels of the pod template"
        )
