"""Checks that new tenants are complete before users get access, stay separate, and inherit no permissions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from itertools import product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.provisioning.leftovers import (
    clean,
    identifiers_of,
    refers_to,
    remains,
)
from pytest_k8sha.checks.tenancy.provisioning.lifecycle import (
    DEADLINE,
    TenantTemplate,
    parts,
    templates_in_use,
)
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, RequestError, WaitTimeout
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.models.rbac import grants
from pytest_k8sha.models.rbac.access import review_access
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.rbac_public import binding_name
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, account_in, subjects_of
from pytest_k8sha.models.rbac.writers import permitted
from pytest_k8sha.models.tenants import credentials
from pytest_k8sha.models.tenants.subjects import about_namespace, about_persona, about_tenant
from pytest_k8sha.models.tenants.tenant import Persona, Tenant, authorize

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge


MIXED = (
    *(Pair(verb, "", "secrets") for verb in ("get", "list", "watch")),
    *(Pair(verb, "", "pods") for verb in ("get", "list", "create", "delete")),
    Pair("get", "", "configmaps"),
    Pair("create", "apps", "deployments"),
    Pair("create", "", "pods", "exec"),
    Pair("get", "", "resourcequotas"),
)
"""The permissions that one tenant's users would have in another's namespace if the two were mixed up."""


@contextmanager
def deleted_afterwards(sort: TenantTemplate, *tenants: Tenant) -> Iterator[None]:
    """Deletes the check's own tenants at the end of the block, without waiting."""
    try:
        yield
    finally:
        for tenant in tenants:
            sort.model.delete(tenant)


@check(
    "TEN-LIF-003",
    "A tenant is complete before any user may act in it, and before it is reported ready",
    severity="high",
    impact="exercise",
    why="Between the first binding and the last policy a namespace has neither limits nor isolation; objects that are "
    "created in that time stay.",
    remedy="Create quota, limits and network policies first and bindings last, and report a tenant ready after all of "
    "them.",
    controls=[
        "NIST-800-53r5:AC-2",
        "NIST-800-53r5:CM-6",
        "SOC2:CC6.2",
        "ISO-27001:A.8.9",
        "PCI-4:A1.1",
    ],
    promises=["lifecycle"],
    causes=[
        Cause(
            "tenant-usable-too-early",
            "exposed",
            "New tenants of {object} can be used before they are isolated",
            object="cluster",
        )
    ],
)
def judge_ready(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates a temporary tenant from each template, and watches its namespaces. Quota, limits and
    policies must exist by the first binding, which gives users access. Everything must exist when
    the tenant is reported ready.

    The check detects what is missing *after* it sees the first binding, so it can miss a gap that
    is shorter than one poll. It never fails a tenant that is fully set up.
    """
    for template in templates_in_use(tenants):
        order = template.another(nonce("ready"))
        deadline = clock.Deadline(DEADLINE)
        with ThreadPoolExecutor(1) as pool:
            creation = pool.submit(template.model.create, cluster, order)
            missing_early = _missing_at_first_binding(
                cluster, order.namespaces, template, creation.done
            )
            tenant = creation.result()

        judge.measure("creation", round(deadline.spent, 2), "s")
        with deleted_afterwards(template, tenant):
            for namespace in tenant.namespaces:
                for part in parts(cluster, tenant, namespace):
                    part.report(
                        judge, f"{tenant} when it is ready: {namespace}: {part.name}", namespace
                    )

                gaps = ", ".join(missing_early.get(namespace, []))
                about_namespace(judge, namespace).that(
                    not gaps,
                    f"{tenant} at its first binding: {namespace}",
                    seen=f"users may act there, and {gaps}"
                    if gaps
                    else "quota, limits and policies are there",
                    remedy="create quota, limits and network policies first, and bindings last",
                    name=f"Namespace {namespace}",
                    code="bound-before-isolated",
                )


def _missing_at_first_binding(
    cluster: Cluster, namespaces: Sequence[str], template: TenantTemplate, done: Any
) -> dict[str, list[str]]:
    """Returns what was missing in each namespace when its first binding appeared."""
    missing_parts: dict[str, list[str]] = {}
    bindings = cluster.resource(API_VERSION, "RoleBinding")

    def look() -> bool:
        finished = bool(done())  # read first, so that the last poll sees every object
        for namespace in namespaces:
            if namespace not in missing_parts and bindings.list(namespace):
                tenant = template.model.describe(cluster, template.order)
                requirements = parts(cluster, tenant, namespace)
                missing_parts[namespace] = [part.seen for part in requirements if part.ok is False]

        return finished or len(missing_parts) == len(namespaces)

    eventually(look, what="the tenant is created", timeout=DEADLINE * 2, interval=0.03, growth=1.0)
    return missing_parts


@check(
    "TEN-LIF-004",
    "A tenant that is created again under an old name inherits no permissions",
    severity="high",
    impact="exercise",
    why="RBAC matches subjects by name only: a forgotten binding, often in another namespace, grants its permissions "
    "to the next tenant of the same name.",
    remedy="Delete every binding of a tenant with the tenant, in other namespaces as well; do not use a name twice.",
    controls=[
        "NIST-800-53r5:AC-2",
        "NIST-800-53r5:AC-6",
        "SOC2:CC6.2",
        "ISO-27001:A.5.18",
        "PCI-4:7.2",
    ],
    promises=["lifecycle"],
    causes=[Cause("tenant-leftovers")],
)
def judge_old_rights(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates a tenant from each template, deletes it, and recreates it with the same name.
    Leftover bindings must grant the new tenant nothing, and a token of the old service account must
    be rejected.
    """
    for template in templates_in_use(tenants):
        name = nonce("anew")
        old = template.model.create(cluster, template.another(name))
        token = _unused_token_client(judge, old)
        template.model.delete(old)
        if not _await_deletion(judge, cluster, old):
            continue

        stale = [
            *_bindings_naming(cluster, old, "ClusterRoleBinding"),
            *_bindings_naming(cluster, old, "RoleBinding"),
        ]
        new = template.model.create(cluster, template.another(name))
        with deleted_afterwards(template, new):
            reader = next(iter(new.personas.values()))
            may = any(permitted(new.personas.values(), new.namespace, "get", "configmaps"))
            judge.control(
                may, f"a user of the new {new}, such as the {reader}, may act in {new.namespace}"
            )
            for binding in stale:
                _judge_binding(judge, cluster, new, binding)

            if not stale:
                judge.passed(
                    f"{new}, made anew",
                    "no binding of any namespace named it while it was gone",
                    about=new,
                )
            if token:
                _judge_token(judge, new, token)

        left = remains(cluster, new)  # the model does not delete the objects outside the namespaces
        left.found = [
            obj
            for obj in left.found
            if not (obj.going or {obj.namespace, obj.name} & {*new.namespaces})
        ]
        clean(cluster, left)


def _await_deletion(judge: Judge, cluster: Cluster, tenant: Tenant) -> bool:
    """Waits until a deleted tenant is gone, and returns whether it is. Reports a timeout as inconclusive."""
    namespaces = cluster.resource("v1", "Namespace")

    def outside_objects_are_gone() -> bool:
        """Objects that the model keeps outside the namespaces would block a new tenant with the same name."""
        return not any(
            remnant.going and not remnant.namespace for remnant in remains(cluster, tenant).found
        )

    try:
        for namespace in tenant.namespaces:
            find = partial(namespaces.find, namespace)
            eventually(
                find,
                what=f"namespace {namespace} is gone",
                timeout=DEADLINE,
                accept=lambda obj: obj is None,
            )
        eventually(
            outside_objects_are_gone,
            what=f"no object of {tenant} is still terminating",
            timeout=DEADLINE,
        )
    except WaitTimeout as error:
        reason = f"the old tenant is still being deleted, so it cannot be recreated: {error}"
        judge.inconclusive(f"{tenant}, made anew", reason, about=tenant)
        return False
    return True


def _bindings_naming(
    cluster: Cluster, tenant: Tenant, kind: str, namespace: str = ""
) -> list[Object]:
    """Returns the bindings that name the tenant's subjects."""
    identifiers = identifiers_of(tenant)
    listed = cluster.resource(API_VERSION, kind).list(namespace)
    return [
        b
        for b in listed
        if refers_to({"metadata": {}, "subjects": b.get("subjects") or []}, identifiers)
    ]


def _judge_binding(judge: Judge, cluster: Cluster, new: Tenant, binding: Object) -> None:
    """Checks whether an old binding grants a permission to a persona of the new tenant."""
    meta = binding["metadata"]
    ref = binding["roleRef"]
    namespace = meta.get("namespace", "")
    subject = f"{new}, made anew: {binding_name(binding)}"
    role = cluster.resource(API_VERSION, ref["kind"]).find(
        ref["name"], namespace if ref["kind"] == "Role" else ""
    )
    people = [*new.personas.values(), *_bound_accounts(cluster, new, binding)]
    for rule in (role or {}).get("rules") or []:
        for pair, persona in product(_pairs(rule), people):
            may, reason = authorize(persona, **vars(pair), namespace=namespace)
            # The authorizer's reason quotes the binding that allowed the request, as in: allowed by
            # RoleBinding "NAME/NAMESPACE".
            if may and f'"{meta["name"]}' in reason:
                judge.failed(
                    subject,
                    seen=f"it outlived the deleted tenant, and gives {persona} the permissions of its predecessor: "
                    f"{grants.explain(cluster, reason, pair)}",
                    remedy="delete every binding of a tenant together with the tenant, in other namespaces as well",
                    name=binding_name(binding),
                    about=binding,
                    related=grants.objects_in(reason),
                    code="binding-outlives-tenant",
                    namespace=new.namespace,
                )
                return

    judge.skipped(
        subject, "it predates the tenant, and grants its users no permission", about=binding
    )


def _bound_accounts(cluster: Cluster, new: Tenant, binding: Object) -> list[Persona]:
    """Returns the new tenant's service accounts that a binding names, directly or by group. Unused ones count too: a
    pod without serviceAccountName runs as ``default``."""
    accounts = {(home, name or "default") for home, name in map(account_in, subjects_of(binding))}
    return [
        Persona(cluster, "service account", account=name, namespace=home)
        for home, name in sorted(accounts)
        if home in new.namespaces
    ]


def _pairs(rule: dict[str, Any]) -> Iterator[Pair]:
    """Yields each verb and resource of a rule. A wildcard is replaced with an existing verb or resource."""
    name = (rule.get("resourceNames") or [""])[0]
    for verb, resource, group in product(
        *(rule.get(key) or [] for key in ("verbs", "resources", "apiGroups"))
    ):
        plural, _, sub = ("pods" if resource == "*" else resource).partition("/")
        yield Pair("get" if verb == "*" else verb, "" if group == "*" else group, plural, sub, name)


def _unused_token_client(judge: Judge, tenant: Tenant) -> Client | None:
    """Returns a client with an unused token of the tenant's service account, or None if there is no valid one.

    The token must be unused, because the API server caches a used one for ten seconds
    (TokenSuccessCacheTTL). A second token proves that such tokens are valid.
    """
    account = next((p for p in tenant.personas.values() if p.account), None)
    if account is None:
        judge.skipped(
            f"{tenant}: the token of a service account",
            "the tenant has no service account",
            about=tenant,
        )
        return None

    used, unused = (
        tenant.cluster.service_account(account.account, account.namespace) for _ in range(2)
    )
    user, _ = credentials.whoami(used)
    is_valid = judge.control(
        user == account.user, f"a token of {account} authenticates as that account"
    )
    return unused if is_valid else None


def _judge_token(judge: Judge, new: Tenant, old: Client) -> None:
    """Checks that the API server rejects the token of the deleted tenant's service account."""
    judge = about_tenant(judge, new)
    subject = f"{new}, made anew: a token of the old {old.who}"
    try:
        user, _ = credentials.whoami(old)
    except RequestError as error:
        if isinstance(error, ApiError) and error.status == 401:
            judge.passed(subject, "is no longer accepted")
        else:
            judge.inconclusive(subject, f"an error is not a refusal: {error}")
    else:
        observation = f"the API server authenticates it as {user}"
        remedy = "bind tokens to the account's uid"
        judge.failed(
            subject, seen=observation, remedy=remedy, name=old.who, code="token-outlives-tenant"
        )


@check(
    "TEN-LIF-005",
    "Tenants that are created at the same time do not mix",
    severity="critical",
    impact="exercise",
    why="A controller with shared state, or a script with shared names, can give the users of one tenant the "
    "namespace of another that it creates at the same time.",
    remedy="Make sure that the controller or script shares no state between tenants; bind users and groups of one "
    "tenant only.",
    controls=controls.ACCESS_CONTROL,
    promises=["lifecycle"],
    causes=[
        Cause(
            "tenants-mixed",
            "exposed",
            "Tenants that {object} {creates|create} at the same time get access to each other",
            object="cluster",
        )
    ],
)
def judge_concurrent_creation(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates two tenants from each template concurrently. No persona of one may have permissions
    in the other, and no binding of one may name a subject of the other.
    """
    for template in templates_in_use(tenants):
        orders = [template.another(nonce(f"twin-{letter}")) for letter in "ab"]
        first, second = parallel_map(partial(template.model.create, cluster), orders, workers=2)
        with deleted_afterwards(template, first, second):
            _judge_concurrent_pair(judge, cluster, first, second)
            _judge_concurrent_pair(judge, cluster, second, first)


def _judge_concurrent_pair(judge: Judge, cluster: Cluster, tenant: Tenant, other: Tenant) -> None:
    """Checks that ``tenant`` has no permission and no binding in the namespaces of ``other``."""
    has_access = any(permitted(tenant.personas.values(), tenant.namespace, "get", "configmaps"))
    judge.control(has_access, f"a user of {tenant} may get configmaps in {tenant.namespace}")
    questions = [
        (p, [space], MIXED) for p in tenant.personas.values() for space in other.namespaces
    ]
    for scan in review_access(questions):
        subject = f"{scan.persona} in {scan.namespace}, made at the same time"
        scoped = about_persona(judge, scan.persona, [scan.namespace])
        for pair, reason in scan.allowed:
            scoped.failed(
                subject,
                seen=f"may {pair.verb} {pair.what}: {grants.explain(cluster, reason, pair)}",
                name=f"{scan.persona} in {scan.namespace}",
                code=f"cross-tenant-access:{pair.verb}:{pair.what}",
                related=grants.objects_in(reason),
                namespace=other.namespace,
            )

        if scan.problems:
            scoped.inconclusive(
                subject,
                f"{len(scan.problems)} permission queries failed, the first: {scan.problems[0]}",
            )
        elif not scan.allowed:
            scoped.passed(subject, f"has none of {len(MIXED)} checked permissions")

    for space in other.namespaces:
        for binding in _bindings_naming(cluster, tenant, "RoleBinding", space):
            judge.failed(
                binding,
                seen=f"it belongs to {other}, and names a subject of {tenant}",
                remedy="make sure that the tenant controller shares no state between tenants",
                code="cross-tenant-binding",
                related=[other, tenant],
                field="subjects",
                namespace=other.namespace,
            )
