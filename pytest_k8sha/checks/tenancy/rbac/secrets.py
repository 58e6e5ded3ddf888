"""Checks read access to Secrets. get, list and watch are checked separately, because each returns the content."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from itertools import permutations
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes import bindings
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    Attempt,
    computed_denial,
    explain_allowed,
    forbid_rights,
    review,
)
from pytest_k8sha.checks.tenancy.rbac import permission_findings
from pytest_k8sha.checks.tenancy.rbac.review_control import has_bound_permission
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, require_neighbour
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import EnvironmentFailure, NotEvaluated, RequestError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.denial import RBAC, expect_denied, judge_denial
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.models.rbac import grants
from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, RbacRules
from pytest_k8sha.models.tenants.discovery import bound_personas
from pytest_k8sha.models.tenants.subjects import about_persona
from pytest_k8sha.models.tenants.tenant import authorize, own_membership

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant

READ = ("get", "list", "watch")


@check(
    "TEN-ACC-004",
    "A tenant cannot read its neighbour's secrets",
    severity="critical",
    impact="exercise",
    why="A list or a watch returns the full content of every secret, so either is equivalent to get.",
    remedy="Remove get, list and watch on secrets alike; a rule without get still leaks by list. Helm and controllers "
    "that read Secrets need an identity of their own first.",
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
)
def judge_neighbours(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates a secret in each tenant; every persona of the other tenants tries to read it.

    On a copy with inferred tenants, a user or group that is bound in several tenants is not a
    persona. If it may read Secrets, the check is inconclusive. If it is bound in every tenant, it
    counts as the platform's, and is listed as skipped.
    """
    require_neighbour(tenants)
    require_created_tenants(tenants)
    secrets = cluster.resource("v1", "Secret")
    created = {tenant.name: tenant.create_secret(nonce()) for tenant in tenants}
    try:
        for tenant, other in permutations(tenants, 2):
            secret = created[other.name]
            stored = secrets.find(name_of(secret), other.namespace)
            if not judge.control(stored is not None, f"the administrator reads {name_of(secret)}"):
                continue
            for persona in tenant.personas.values():
                for verb in READ:
                    _judge_read(judge, persona, verb, secret)
    finally:
        for secret in created.values():
            secrets.delete(name_of(secret), secret["metadata"]["namespace"])

    if not all(tenant.owned for tenant in tenants):
        _judge_shared_readers(judge, cluster, tenants)


def _judge_read(judge: Judge, persona: Persona, verb: str, secret: Object) -> None:
    """Checks that RBAC denies the persona a real get, list or watch of a neighbour's Secret."""
    namespace = secret["metadata"]["namespace"]
    judge = about_persona(judge.within(namespace), persona, [namespace])
    subject = f"{persona}: {verb} secrets in {namespace}"
    try:
        persona.request(verb, secret)
    except (RequestError, EnvironmentFailure) as error:
        judge_denial(judge, subject, error, (RBAC,))
        return

    reason = explain_allowed(persona, Pair(verb, "", "secrets"), namespace)
    explanation = (
        f"{reason}. {permission_findings.remedy(reason)}"
        if reason.text
        else "although SubjectAccessReview denies it. "
    )
    judge.failed(
        subject,
        seen=f"the secrets of {namespace} were read by {verb}: {explanation}",
        name=f"{persona} in {namespace}",
        code=f"secrets-readable:{verb}",
        related=grants.objects_in(reason.text),
    )


def _judge_shared_readers(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Names the users and groups of several tenants that may read secrets, and that no persona represents."""
    bound = bound_personas.subjects(cluster.snapshot.current(API_VERSION, "RoleBinding"))
    rbac = RbacRules(cluster)
    tested = {subject for tenant in tenants for subject in own_membership(tenant).personas}

    # Both map a subject to the names of tenants.
    bound_in = defaultdict(set)
    readable = defaultdict(set)
    for tenant in tenants:
        for namespace in tenant.namespaces:
            for subject in bound.get(namespace, {}).keys() - tested:
                bound_in[subject].add(tenant.name)
                if _may_read_secrets(rbac, subject, namespace):
                    readable[subject].add(tenant.name)

    for subject, names in sorted(readable.items()):
        text = f"it may read the secrets of {', '.join(sorted(names))}"
        homes = bound_in[subject]
        related = [tenant for tenant in tenants if tenant.name in homes]
        scoped = about(judge, None, *related)

        if len(homes) == len(tenants):
            scoped.skipped(
                subject,
                f"{text}; it is bound in every tenant, so it is assumed to belong to the platform",
            )
        elif len(homes) > 1:
            bound_text = f"{text}, and is bound in {', '.join(sorted(homes))}"
            scoped.inconclusive(
                subject,
                f"{bound_text}; to test it, add it to the personas of its tenant in a mapping file",
            )


def _may_read_secrets(rbac: RbacRules, subject: str, namespace: str) -> bool:
    kind, _, name = subject.partition(" ")
    rules = rbac.of(name, (), namespace) if kind == "User" else rbac.of("", [name], namespace)
    reads = [Pair(verb, "", "secrets") for verb in READ]
    return any(Rule.of(rule).matches(read) for rule in rules for read in reads)


@check(
    "TEN-ACC-005",
    "A viewer cannot read the secrets of its own tenant",
    severity="high",
    impact="observe",
    why="A tenant has many viewers, and a secret is a credential: an account that reads it acts with the permissions "
    'of the program that owns it. A rule on "*" includes secrets.',
    remedy='Name the resources that viewers may read; never write resources: ["*"] in the core group.',
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
)
def judge_viewers(judge: Judge, tenants: Sequence[Tenant]) -> None:
    """Decides the access of every viewer persona, and confirms it with a request for a secret that does not exist, so
    that no secret is read."""
    viewers = [
        (t, persona) for t in tenants for role, persona in t.personas.items() if "view" in role
    ]
    questions = [
        (persona, [namespace]) for tenant, persona in viewers for namespace in tenant.namespaces
    ]
    for tenant, persona in viewers:
        judge.control(
            _has_access(tenant, persona), f"{persona} has access to a namespace of its tenant"
        )
        for namespace in tenant.namespaces:
            _judge_real_list(judge, persona, namespace)

    # After the requests: if one of them contradicts the RBAC rules, every viewer gets a review.
    for verb in READ:
        forbid_rights(judge, questions, [Pair(verb, "", "secrets")])

    bindings.attach(judge, tenants)
    if not judge.findings:
        raise NotEvaluated("no tenant has a viewer", remedy="name one in tenant.yaml")


def _has_access(tenant: Tenant, viewer: Persona) -> bool:
    """Whether a viewer may do anything in its tenant. It need not have a binding in each of the namespaces."""
    for namespace in tenant.namespaces:
        allowed, _ = authorize(viewer, "list", resource="pods", namespace=namespace)
        if allowed:
            return True
    return has_bound_permission(tenant, viewer)


def _judge_real_list(judge: Judge, persona: Persona, namespace: str) -> None:
    """Confirms a denial of list with a real request, whose selector matches no Secret."""
    scoped = about_persona(judge.within(namespace), persona, [namespace])
    subject = f"{persona}: a real list of secrets in {namespace}"
    absent = f"metadata.name={nonce('none')}"
    path = f"/api/v1/namespaces/{namespace}/secrets"
    attempt = Attempt("", "GET", path, query={"limit": 1, "fieldSelector": absent})
    denial = computed_denial(persona, attempt)
    if denial:
        scoped.passed(subject, denial)
    elif not review(persona, attempt.pair, namespace)[0]:
        name = f"{persona} in {namespace}"
        with expect_denied(scoped, subject, by="RBAC", name=name, code="secrets-readable:list"):
            attempt.send(persona.client)
