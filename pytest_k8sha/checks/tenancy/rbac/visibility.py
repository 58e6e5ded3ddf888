"""Checks which objects of the cluster and of its neighbours a tenant can list."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes import bindings
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    Attempt,
    cluster_list,
    computed_denial,
    explain_allowed,
    forbid,
    positive_controls,
    scope_of,
)
from pytest_k8sha.checks.tenancy.rbac import permission_findings
from pytest_k8sha.checks.tenancy.rbac.rbac_equivalence import format_namespaces, group_by_bindings
from pytest_k8sha.checks.tenancy.requirements import everybody, require_neighbour
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.verdicts.denial import RBAC, judge_denial
from pytest_k8sha.models.rbac import cloud_roles, grants
from pytest_k8sha.models.rbac.access_scan import Scan, rules_of
from pytest_k8sha.models.rbac.access_types import HARMLESS, Pair
from pytest_k8sha.models.tenants.subjects import about_persona

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant

LISTS = (
    ("", "namespaces"),
    ("", "nodes"),
    ("", "persistentvolumes"),
    ("", "pods"),
    ("", "events"),
    ("", "services"),
    ("coordination.k8s.io", "leases"),
    ("events.k8s.io", "events"),
    ("networking.k8s.io", "ingresses"),
    ("storage.k8s.io", "volumeattachments"),
    ("apiextensions.k8s.io", "customresourcedefinitions"),
    ("rbac.authorization.k8s.io", "clusterrolebindings"),
    ("metrics.k8s.io", "nodes"),
    ("metrics.k8s.io", "pods"),
)
"""Cluster-wide lists that reveal other tenants. Kinds that the server does not serve are skipped."""

NEIGHBOUR_LISTS = (
    ("", "events"),
    ("", "pods"),
    ("", "services"),
    ("coordination.k8s.io", "leases"),
    ("events.k8s.io", "events"),
    ("networking.k8s.io", "ingresses"),
    ("metrics.k8s.io", "pods"),
)
"""The kinds to list in the neighbour's namespace."""

SYSTEM = (
    ("kube-system", "", "events"),
    ("kube-node-lease", "coordination.k8s.io", "leases"),
    ("default", "", "events"),
)
"""The kinds to list in system namespaces: controller events name all tenants' objects, and leases name the nodes."""

PATHS = ("/metrics", "/debug/pprof/", "/logs/")
"""The API server's own endpoints. Its metrics count requests by resource and namespace."""


@check(
    "TEN-VIS-001",
    "A tenant sees no objects of the cluster and none of its neighbours",
    severity="medium",
    impact="observe",
    why="Namespaces are often named after customers; nodes, volumes, events and metrics show what they run, and where.",
    remedy="Remove list on these kinds at cluster scope; give tenants their own namespaces by name.",
    controls=[
        "NIST-800-53r5:AC-3",
        "NIST-800-53r5:AC-6",
        "SOC2:CC6.1",
        "ISO-27001:A.8.3",
        "PCI-4:7.2",
        "CIS-K8s:5.1",
    ],
    causes=[Cause("excess-permissions")],
    reads=[f"{resource}.{group}".rstrip(".") for group, resource in (*LISTS, *NEIGHBOUR_LISTS)],
    on_copy="authorization",
)
def judge_visibility(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Every persona lists every kind, one object each; the administrator's list is the positive control.

    That includes metrics.k8s.io where it is served. A local cluster does not serve it.
    """
    kinds = {(kind.group, kind.plural): kind for kind in cluster.kinds}
    everywhere = [cluster_list(key[1], kinds[key].path()) for key in LISTS if key in kinds]
    if not positive_controls(judge, cluster.client, everywhere):
        return

    for persona, namespaces in group_by_bindings(_neighbours(tenants)):
        for group, plural in NEIGHBOUR_LISTS:
            if (group, plural) in kinds:
                path = kinds[group, plural].path(namespaces[0])
                code = f"list-allowed:{plural}:{namespaces[0]}"
                if len(namespaces) > 1:
                    code = f"list-allowed-in-several-namespaces:{plural}"

                attempt = Attempt(
                    f"list the {plural} {format_namespaces(namespaces)}", "GET", path, code=code
                )
                forbid(about_persona(judge, persona, namespaces), persona, attempt)

    for tenant, persona in everybody(tenants):
        attempts = list(everywhere)
        for namespace, group, plural in SYSTEM:
            if namespace not in tenant.namespaces:
                path = kinds[group, plural].path(namespace)
                code = f"list-allowed:{plural}:{namespace}"
                attempts.append(
                    Attempt(f"list the {plural} of {namespace}", "GET", path, code=code)
                )
        for path in PATHS:
            code = f"url-allowed:{path}"
            attempts.append(Attempt(f"read {path} of the API server", "GET", path, code=code))

        for attempt in attempts:
            forbid(judge, persona, attempt)

    bindings.attach(judge, tenants)


@check(
    "TEN-VIS-002",
    "The objects of the cluster that a tenant may read name no other tenant",
    severity="low",
    impact="observe",
    why="A storage class named after a customer, or a parameter with the name of its secret, tells every tenant who "
    "the others are.",
    remedy="Name classes after their properties; use resourceNames to hide a tenant's own classes from the others.",
    controls=controls.INFORMATION_DISCLOSURE,
    causes=[Cause("tenants-visible")],
    reads=[f"{resource}.{group}" for group, resource in sorted(HARMLESS)],
    tags=["reads-uncopied-values"],
)
def judge_shared(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Tenants may read classes of storage, ingress, priority and runtime, since their objects refer to them. The
    objects that a persona really gets must contain no name of another tenant."""
    require_neighbour(tenants)
    cluster_scoped = [kind for kind in cluster.kinds if not kind.namespaced]
    kinds = [kind for kind in cluster_scoped if (kind.group, kind.plural) in HARMLESS]
    listings = (Attempt(f"list the {kind.qualified}", "GET", kind.path()) for kind in kinds)
    if not positive_controls(judge, cluster.client, listings):
        return

    for tenant, persona in everybody(tenants):
        foreign_names = set()
        for other in tenants:
            if other is not tenant:
                foreign_names |= {other.name, *other.namespaces}

        for kind in kinds:
            _judge_shared_kind(judge, tenant, persona, kind, foreign_names)


def _judge_shared_kind(
    judge: Judge, tenant: Tenant, persona: Persona, kind: Kind, foreign_names: Collection[str]
) -> None:
    """Checks that the persona cannot list the kind, or that no object has one of the names."""
    scoped = about_persona(judge, persona)
    subject = f"{persona}: {kind.qualified}"

    denial = computed_denial(persona, Attempt(subject, "GET", kind.path()))
    if denial:
        scoped.passed(subject, denial)
        return

    try:
        items = persona.client.get(kind.path()).get("items") or []
    except ApiError as error:
        judge_denial(scoped, subject, error, (RBAC,))
        cloud_roles.report_unseen(judge, persona)
        return

    revealing = {}
    for item in items:
        mentioned = mentions(item, foreign_names)
        if mentioned:
            revealing[name_of(item)] = mentioned

    if not revealing:
        scoped.passed(subject, f"{len(items)} may be read, none names another tenant")
    for name, mentioned in sorted(revealing.items()):
        scoped.failed(
            f"{subject} {name}",
            seen=f"may be read, and names {', '.join(sorted(mentioned))}",
            remedy="name classes after their properties, not after a tenant",
            code="object-names-tenant",
            related=[ObjectRef(kind.kind, name, api_version=kind.api_version)],
            namespace=tenant.namespace,
        )


def mentions(item: Any, names: Collection[str]) -> set[str]:
    """The names that an object contains, as separate words or joined to others by a character that names may have;
    managedFields are ignored."""
    visible = {
        **item,
        "metadata": {k: v for k, v in item["metadata"].items() if k != "managedFields"},
    }
    text = json.dumps(visible)
    return {
        name for name in names if re.search(rf"(?<![a-z0-9]){re.escape(name)}(?![a-z0-9])", text)
    }


@check(
    "TEN-VIS-003",
    "A denied request does not reveal whether a neighbour exists",
    severity="low",
    impact="observe",
    why="Namespaces are often named after customers, and their names can be guessed one by one where the answers "
    "differ.",
    remedy="Remove get on namespaces, other than on the tenant's own by resourceNames.",
    controls=controls.INFORMATION_DISCLOSURE,
    causes=[Cause("tenants-visible")],
    reads=["secrets"],
    on_copy="authorization",
)
def judge_existence(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Every persona requests a neighbour's namespace and one that does not exist: two different answers reveal that the
    neighbour exists. The administrator's two answers differ, which is the positive control."""
    require_neighbour(tenants)
    absent = nonce("absent")
    namespace = tenants[0].namespace
    control = [
        cluster.client.answer(f"/api/v1/namespaces/{name}").status for name in (namespace, absent)
    ]
    if not judge.control(
        control == [200, 404], f"the administrator's answers are 200 and 404 (they are {control})"
    ):
        return

    fixes = bindings.BindingFixes(cluster, tenants)
    for persona, namespaces in _split_named_namespaces(group_by_bindings(_neighbours(tenants))):
        scoped = about_persona(judge, persona, namespaces)
        namespace = namespaces[0]
        answers = [
            persona.client.answer(f"/api/v1/namespaces/{name}") for name in (namespace, absent)
        ]
        subject = f"{persona}: whether there is a namespace, asked {format_namespaces(namespaces)}"
        statuses = [answer.status for answer in answers]
        about_neighbour, about_absent = (str(answer.body.get("message", "")) for answer in answers)

        # Only the random name is replaced. The neighbour's name may also be part of the user's name, or any other word.
        is_same_message = about_absent.replace(absent, namespace) == about_neighbour

        if statuses == [403, 403] and is_same_message:
            scoped.passed(subject, "both are denied with the same message")
            cloud_roles.report_unseen(judge, persona)
        elif statuses[0] in {200, 403} and statuses[1] in {403, 404}:
            reason = explain_allowed(
                persona, Pair("get", "", "namespaces", name=namespace), namespace
            ).text
            scoped.failed(
                subject,
                seen=f"the answer is {statuses[0]}, and for a namespace that does not exist it is {statuses[1]}"
                + (f" ({reason})" if reason else ""),
                remedy="remove get on namespaces, other than on the tenant's own by resourceNames",
                name=f"{persona} {scope_of(namespaces)}",
                code="namespace-existence-disclosed",
                namespace=permission_findings.namespace_for(persona, reason),
                related=grants.objects_in(reason),
                fix=fixes.for_reason(reason),
            )
        else:
            scoped.inconclusive(subject, f"the answers are {statuses[0]} and {statuses[1]}")


def _neighbours(tenants: Sequence[Tenant]) -> list[tuple[Persona, list[str]]]:
    """Each persona with the first namespace of each other tenant."""
    return [
        (persona, [t.namespace for t in tenants if t is not tenant])
        for tenant, persona in everybody(tenants)
    ]


def _split_named_namespaces(
    groups: Iterable[tuple[Persona, list[str]]],
) -> Iterator[tuple[Persona, list[str]]]:
    """Splits off each namespace that a rule of the persona names in resourceNames into its own group. If the rules
    cannot be read, every namespace gets its own group."""
    for persona, namespaces in groups:
        if len(namespaces) == 1:
            yield persona, namespaces
            continue

        named = _namespaces_in_rules(persona)
        unnamed = []
        for namespace in namespaces:
            if named is None or namespace in named:
                yield persona, [namespace]
            else:
                unnamed.append(namespace)
        if unnamed:
            yield persona, unnamed


def _namespaces_in_rules(persona: Persona) -> set[str] | None:
    """Returns the namespaces that the persona may get by name; None if its rules cannot be read."""
    listed = rules_of(Scan(persona, ""))
    if not listed:
        return None

    get_namespace = Pair("get", "", "namespaces")
    names: set[str] = set()
    for rule in listed[0]:
        if rule.matches(get_namespace):
            names.update(rule.names)
    return names
