"""Checks the RBAC access matrix: across tenants, at cluster scope, and against the results of real requests."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes import bindings
from pytest_k8sha.checks.tenancy.forbidden_requests import scope_of
from pytest_k8sha.checks.tenancy.rbac import (
    permission_findings,
    permission_titles,
    public_bindings,
    review_control,
)
from pytest_k8sha.checks.tenancy.rbac.permission_findings import listing, permissions_code
from pytest_k8sha.checks.tenancy.rbac.rbac_equivalence import format_namespaces, group_by_bindings
from pytest_k8sha.checks.tenancy.rbac.routine_permissions import are_routine
from pytest_k8sha.checks.tenancy.requirements import require_neighbour
from pytest_k8sha.clusters.kube.changes import managed_by
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import EnvironmentFailure, RequestError
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.verdicts.denial import RBAC, attribute
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.lint.manifest_rules import tenancy_rules
from pytest_k8sha.models.rbac import cloud_roles, grants
from pytest_k8sha.models.rbac.access import THREADS, review_access, scan, served_pairs
from pytest_k8sha.models.rbac.access_types import READING, Pair
from pytest_k8sha.models.rbac.rbac_rules import ANONYMOUS, API_VERSION, UNAUTHENTICATED
from pytest_k8sha.models.tenants.discovery.namespace_owners import confining_webhook
from pytest_k8sha.models.tenants.subjects import about_persona
from pytest_k8sha.models.tenants.tenant import Persona, Tenant, authorize

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.rbac.access_scan import Scan

# The verbs that write, and can therefore be sent as dry runs.
DRY = ("create", "update", "patch", "delete", "deletecollection")

PLATFORM = (
    *(Pair(verb, "", "secrets") for verb in ("get", "list", "watch", *DRY)),
    *(
        Pair(verb, "", resource)
        for resource in ("pods", "configmaps", "serviceaccounts")
        for verb in DRY
    ),
    *(Pair(verb, "apps", resource) for resource in ("deployments", "daemonsets") for verb in DRY),
    *(Pair(verb, "rbac.authorization.k8s.io", "rolebindings") for verb in DRY),
    Pair("get", "", "pods", "exec"),
    Pair("get", "", "pods", "attach"),
    Pair("create", "", "pods", "exec"),
    Pair("create", "", "serviceaccounts", "token"),
)
"""The permissions that give control over the pods of a namespace, nearly all of them writes. Other reads are not
checked, because some namespaces allow them to all users."""


def anonymous(cluster: ConnectedCluster) -> Persona:
    """Returns the anonymous user.

    Any user of a tenant can omit the credentials, and then has the permissions of the anonymous
    user.
    """
    persona = Persona(cluster, "anonymous user", user=ANONYMOUS)
    persona.groups = (UNAUTHENTICATED,)
    return persona


@check(
    "TEN-ACC-001",
    "No user and no service account of a tenant has any permission in a neighbour's namespaces",
    severity="critical",
    impact="observe",
    why="A single unintended binding, often to a group, opens a tenant to its neighbour, and nothing in the tenant's "
    "own namespace shows it.",
    remedy="Bind roles inside the tenant's own namespaces and to its own groups only; no ClusterRoleBinding for "
    "tenants.",
    controls=controls.ACCESS_CONTROL,
    causes=[
        Cause("excess-permissions"),
        # A filtered report has these in place of the bindings of other teams: see reports/exposure.
        Cause(
            "secrets-exposed",
            "exposed",
            "Another team can read the Secrets of {object}",
            code="secrets-readable",
        ),
        Cause(
            "pods-exposed",
            "exposed",
            "Another team can run code in {object}",
            code="pods-accessible",
        ),
    ],
    on_copy="authorization",
    tags=["neighbour-access"],
)
def judge_neighbours(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Reviews the personas of a tenant, every ServiceAccount in its namespaces, and
    `system:anonymous`, in each namespace of the other tenants.

    If several bindings grant the same permission, this check and TEN-ACC-002, TEN-ACC-008 and
    TEN-ACC-009 report each of them, because deleting one revokes nothing. This needs permission to
    list Roles and bindings. Without it, the API server names one at random.

    The fix removes the subject, deletes the binding, or narrows a Role that has no other binding.
    There is no fix for a bootstrap binding, or if the subject is your login, the platform, all
    users, shared by tenants, a person with `cluster-admin`, or a service account whose token a
    workload mounts.

    The finding for a service account other than `default` is a suggestion if the binding only lets
    it read workloads, Services, events and cluster-scoped objects, or request a review or a certificate.

    If RBAC is the only authoriser, the access checks compute the permissions from its rules, and
    each passed subject says so. The API server confirms the result:

    - A rules review and an access review for an unknown user confirm that there is no other
      authoriser.
    - A rules review in its own namespace confirms the rules of each user and ServiceAccount. Each
      namespace is reviewed if the rules differ, if an RBAC kind cannot be read, or if the run may
      write.
    - Denials are confirmed by an access review for each identity, each namespace, and each resource
      and subresource.
    - Findings are confirmed by an access review for each binding in a finding, and for each allowed
      resource and verb.
    - Denied reads of an impersonated persona are confirmed by one real request for each persona,
      and eight for each kind of request. A persona with a kubeconfig sends all of them.

    A read-only run takes this sample once for all checks. If a review or a real request allows more
    than the rules, all later decisions are reviewed, and all later requests are sent.

    With a webhook authoriser (EKS, AKS, GKE), every verb of every resource is reviewed, plus each
    object that an RBAC rule names.

    If no tenant has a user or group, as is usual with GitOps, only service accounts and
    `system:anonymous` are reviewed. Unless one of them fails, this check, TEN-ACC-002, TEN-ACC-009
    and TEN-QUO-006 are then not evaluated.

    The check is inconclusive if:

    - the tenants name users, and none of them has access to its own namespaces;
    - an authoriser returns an error;
    - a persona has a rule for an aggregated API group whose server is down, so that its resources
      cannot be discovered;
    - the administrator may not impersonate, so that the objects named in the rules are unknown;
    - the administrator's request to impersonate or to create a token is denied.

    The sample probably misses a modified API server, or a proxy, that allows one user one request.
    Permissions that a webhook authoriser grants on individual named objects cannot be detected.

    A webhook finds cloud roles, such as EKS access policies, by attributes that only a real login
    has. There, each check that relies on a denial is inconclusive (`cloud-roles-unknown`) for a
    persona without a kubeconfig.

    The roles `edit` and `admin`, and the permission to create pods, let a user act as the service
    accounts of the namespace. In the tenant's own namespaces, that is not a finding.
    """
    require_neighbour(tenants)

    questions = []
    for tenant in tenants:
        foreign = _namespaces_of([other for other in tenants if other is not tenant])
        for persona in tenant.people():
            questions.append((persona, foreign))
    questions.append((anonymous(cluster), _namespaces_of(tenants)))

    _review_and_judge(judge, cluster, questions, tenants).require_users(judge, tenants)


def _namespaces_of(tenants: Sequence[Tenant]) -> list[str]:
    return [namespace for tenant in tenants for namespace in tenant.namespaces]


@check(
    "TEN-ACC-002",
    "No user and no service account of a tenant has permissions at cluster scope",
    severity="critical",
    impact="observe",
    why="Nodes, namespaces, volumes, roles and webhooks are shared: an account that may change one changes all "
    "tenants, and an account that may list them sees all tenants.",
    remedy="Give tenants Roles instead of ClusterRoleBindings; if they must see cluster-scoped objects, use a "
    "filtering proxy such as Capsule's.",
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
    tags=["cluster-access"],
)
def judge_cluster_scope(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Reviews the personas of a tenant, every ServiceAccount in its namespaces, and
    `system:anonymous`, on every cluster-scoped resource. Kinds that reveal nothing about other
    tenants may be read.
    """
    questions = [(persona, [""]) for tenant in tenants for persona in tenant.people()]
    questions.append((anonymous(cluster), [""]))
    _review_and_judge(judge, cluster, questions, tenants).require_users(judge, tenants)


def platform_namespaces(cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> list[str]:
    """Returns the namespaces that belong to no tenant, except those of other runs. kube-system comes first, because a
    permission is most dangerous there."""
    tenant_namespaces = {namespace for tenant in tenants for namespace in tenant.namespaces}
    cluster_namespaces = {
        name_of(space)
        for space in cluster.snapshot.current("v1", "Namespace")
        if LABEL_RUN not in labels_of(space)
    }
    return sorted(
        cluster_namespaces - tenant_namespaces, key=lambda name: (name != "kube-system", name)
    )


@check(
    "TEN-ACC-009",
    "No user of a tenant reads secrets or changes anything in the platform's namespaces",
    severity="critical",
    impact="observe",
    why="An account that reads a secret of kube-system or of the ingress controller, or runs a pod there, has the "
    "permissions of a component that serves every tenant.",
    remedy="Delete the binding; where the namespace belongs to the tenant, name it in the tenant's description. If the "
    "binding has other subjects, remove only this one.",
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
    tags=["optional-subjects"],
)
def judge_platform(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Reviews the personas of a tenant, every ServiceAccount in its namespaces, and
    `system:anonymous`, in the namespaces that belong to no tenant, such as `kube-system`.

    They must not be able to read Secrets, write any resource or run anything there. Other reads are
    not checked, because some namespaces allow them to all users.

    With a webhook authoriser, each platform namespace is reviewed for the permissions that RBAC
    grants there, and for those that allow taking over a workload. Each other write is reviewed in
    one of them, because there can be many.

    The first of these rules that applies decides who owns a namespace:

    1. A namespace that the mapping lists belongs to that tenant, or to the platform.
    2. A system namespace, such as `kube-system` or `longhorn-system`, belongs to no tenant. Neither
       does one with the same owner as `kube-system`. Its team is `platform`, unless a label names
       another.
    3. A namespace that Capsule, HNC or Rancher assigns belongs to that tenant.
    4. A namespace with a team label belongs to that team, and `team=platform` is the platform.
    5. The usual name of an add-on, such as `argocd`, `monitoring`, `loki` or `traefik`, is the
       platform's.
    6. Any other namespace in which a user or group is bound is a tenant.
    7. A name that ends in `-system`, `-operator` or `-controller` is the platform's, unless the
       namespace has workloads and none has a cluster-wide role.
    8. A namespace is the platform's if more than half of its workloads have a cluster-wide role
       from a chart, or if it is k8sha's own.
    9. Any other namespace is a tenant, with the team `unassigned`.

    A cluster-wide role is a ClusterRoleBinding to a role other than `cluster-admin`, `admin`,
    `edit` and `view`. It counts as a chart's if the binding has a label `app.kubernetes.io/…`.
    `default` is never the platform's by its name, and is a tenant only if it has workloads or a
    team label.

    A namespace with `team=platform` is still checked as a tenant if a user or group has a role
    other than `admin`, `edit` or `view` in it, because that user might have set the label. No label
    changes the protection of system namespaces from faults.
    """
    spaces = platform_namespaces(cluster, tenants)
    questions = [(persona, spaces) for tenant in tenants for persona in tenant.people()]
    questions.append((anonymous(cluster), spaces))
    write_pairs = [
        pair for pair in served_pairs(cluster.kinds, namespaced=True) if pair.verb in DRY
    ]
    pairs = list(dict.fromkeys([*PLATFORM, *write_pairs]))
    _review_and_judge(judge, cluster, questions, tenants, pairs).require_users(judge, tenants)


@check(
    "TEN-ACC-008",
    "The default service account has no permissions",
    severity="high",
    impact="observe",
    why="Every pod that names no service account runs as this one: every workload of the tenant gets its permissions, "
    "and so does an attacker who compromises one.",
    remedy="First give each workload that uses these permissions a service account and a binding of its own. Then "
    "remove the bindings to default and system:serviceaccounts.",
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
    on_manifests=tenancy_rules.default_accounts,
)
def judge_default_accounts(
    judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]
) -> None:
    """Reviews the default service account of each namespace, in all namespaces of tenants and at cluster scope."""
    spaces = _namespaces_of(tenants)
    defaults = [
        Persona(cluster, "default account", account="default", namespace=namespace)
        for namespace in spaces
    ]
    questions = [(default, namespaces) for default in defaults for namespaces in (spaces, [""])]
    _review_and_judge(judge, cluster, questions, tenants)
    public_bindings.judge_accounts_elsewhere(judge, cluster, spaces, tenants)


def _review_and_judge(
    judge: Judge,
    cluster: ConnectedCluster,
    questions: list[tuple[Persona, list[str]]],
    tenants: Sequence[Tenant],
    pairs: Sequence[Pair] = (),
) -> review_control.ReviewControl:
    """Reviews each persona in its namespaces, and reports every permission that it has there.

    ``pairs`` are the permissions to review in the platform's namespaces; by default, all that the
    server offers. Returns the result of the positive control.
    """
    control = review_control.run(judge, tenants)
    questions = [(persona, spaces) for persona, spaces in questions if control.covers(persona)]
    if not questions:
        return control

    timer = clock.Deadline(0)
    groups = group_by_bindings(questions)
    if pairs:
        scans = review_access(((persona, spaces, pairs) for persona, spaces in groups), PLATFORM)
    else:
        scans = scan(cluster, groups)
    for persona_scan in scans:
        _judge_scan(judge, cluster, persona_scan)
    bindings.attach(judge, tenants)

    judge.measure("pairs decided", sum(persona_scan.decided for persona_scan in scans), "pairs")
    judge.measure("reviews asked", sum(persona_scan.asked for persona_scan in scans), "reviews")
    judge.measure("time", round(timer.spent, 3), "s")
    return control


def _judge_scan(judge: Judge, cluster: ConnectedCluster, persona_scan: Scan) -> None:
    """Reports the permissions that a persona has in its namespaces, with one finding for each grant."""
    spaces = persona_scan.spaces
    judge = about_persona(judge, persona_scan.persona, spaces)
    subject = f"{persona_scan.persona} {format_namespaces(spaces)}"
    name = f"{persona_scan.persona} {scope_of(spaces)}"
    allowed = persona_scan.reasons(lambda pair: pair.tolerable)
    for reason, pairs in list(allowed.items()):
        only_writes_namespaces = all(
            pair.what == "namespaces" and pair.verb in {"create", "patch"} for pair in pairs
        )
        webhook = confining_webhook(cluster, reason) if only_writes_namespaces else None
        if webhook:
            confined = (
                f"webhook {webhook} confines it to the user's own tenant, which TEN-NSP-001 tests"
            )
            judge.skipped(f"{subject}: {listing(pairs)}", confined)
            del allowed[reason]
            continue

        explanation = grants.explain(cluster, reason, pairs[0])
        grant = grants.objects_in(reason)
        only_reads = any(spaces) and all(pair.verb in READING for pair in pairs)
        is_routine = are_routine(grant, pairs, is_namespaced=any(spaces))
        judge.failed(
            subject,
            seen=f"may {listing(pairs)}: {explanation}",
            remedy=_remedy(persona_scan.persona, explanation, grant, only_reads=only_reads),
            name=name,
            code=f"access-allowed:{permissions_code(pairs)}",
            namespace=permission_findings.namespace_for(persona_scan.persona, reason),
            related=grant,
            suggestion=is_routine,
            # Another check may find a worse permission of the same binding, which must give the title.
            title="" if is_routine else permission_titles.title(grant, pairs),
        )

    problems = persona_scan.problems
    if problems:
        judge.inconclusive(
            subject, f"{len(problems)} permission queries failed, the first: {problems[0]}"
        )
    elif not allowed:
        observation = f"none of {persona_scan.decided} pairs of verb and resource is allowed"
        judge.passed(subject, f"{observation} ({persona_scan.basis})")
        cloud_roles.report_unseen(judge, persona_scan.persona)


def _remedy(
    persona: Persona,
    explanation: grants.Explanation,
    grant: Sequence[ObjectRef],
    *,
    only_reads: bool,
) -> str:
    """Returns how to revoke a permission. A controller in a tenant's namespace may need it.

    ``only_reads`` says that the permissions only read namespaced objects. Such a program can usually be limited to one
    namespace, which a scheduler or an operator often cannot.
    """
    revoke = permission_findings.remedy(explanation)
    if not persona.account or persona.account == "default":
        return revoke

    pods = persona.cluster.snapshot.current("v1", "Pod", persona.namespace)
    if not any(pod["spec"].get("serviceAccountName") == persona.account for pod in pods):
        return revoke

    # There is no patch here that would carry this warning.
    source = _source_of_binding(persona.cluster, grant)
    warning = (
        f"{source} would revert a direct change, so edit the binding or its role there; "
        if source
        else ""
    )

    if only_reads and [ref.kind for ref in grant] == ["ClusterRoleBinding", "ServiceAccount"]:
        binding, account = grant
        return (
            f"{warning}configure the pods of {account} to use only their own namespace, and bind the account there "
            f"with a RoleBinding. Then remove only this account from {binding}. Pods that need the whole cluster "
            "belong in a platform namespace"
        )

    return (
        f"{warning}anyone who can create a pod in {persona.namespace} has the permissions of {persona.account}. If its "
        f"workload needs them, install it in a platform namespace, or accept this. Otherwise {revoke}"
    )


def _source_of_binding(cluster: ConnectedCluster, grant: Sequence[ObjectRef]) -> str:
    """Returns what manages the binding of a grant, such as a Helm release. Empty if nothing does, or it is unknown."""
    for ref in grant:
        if ref.kind.endswith("RoleBinding"):
            with suppress(RequestError):
                for binding in cluster.snapshot.current(API_VERSION, ref.kind, ref.namespace):
                    if name_of(binding) == ref.name:
                        return managed_by(binding)
    return ""


@check(
    "TEN-ACC-003",
    "The API server's decisions on real requests match its access reviews",
    severity="critical",
    impact="rehearse",
    why="Every audit of permissions rests on access reviews. Where an authenticator adds groups, or a proxy swaps "
    "identities, real requests are decided differently and the audit is worthless.",
    remedy="Compare the groups that the authenticator really sets with those of the tenant's description, and look "
    "for a proxy or webhook in front of the API server.",
    controls=controls.ACCESS_CONTROL,
    causes=[
        Cause(
            "access-review-mismatch",
            "exposed",
            "{object} {decides|decide} real requests differently from access reviews",
            object="cluster",
        )
    ],
    tags=["reads-control-plane"],
)
def judge_requests(judge: Judge, tenants: Sequence[Tenant]) -> None:
    """Sends a real request of each verb (writes as dry runs) in the tenant's own namespace and in
    the neighbours', and compares its result with the access review. Every namespace has the
    requested ConfigMap.

    The check skips impersonated personas, so give them a kubeconfig.

    At the start of a run, each persona sends a SelfSubjectReview to test its credentials. A
    kubeconfig is accepted only if its server address, its certificate authority or the uid of
    `kube-system` shows that it points to this cluster.
    """
    questions: list[tuple[Persona, str, str]] = []
    for tenant in tenants:
        namespaces = [
            tenant.namespace,
            *(other.namespace for other in tenants if other is not tenant),
        ]
        verbs = ("get", "list", "watch", *DRY)
        for persona in tenant.personas.values():
            if persona.impersonated:
                about_persona(judge, persona).skipped(
                    persona,
                    "the administrator impersonates them with the same groups as in the access review, so the "
                    "authenticator is not tested. Provide a kubeconfig for this user",
                )
                continue
            questions += [(persona, namespace, verb) for namespace in namespaces for verb in verbs]

    if not questions:
        return

    canaries = {
        t.namespace: t.cluster.resource("v1", "ConfigMap").get("kube-root-ca.crt", t.namespace)
        for t in tenants
    }

    def ask(question: tuple[Persona, str, str]) -> tuple[str, str, str]:
        persona, namespace, verb = question
        return _review_and_send(persona, verb, canaries[namespace])

    answers = parallel_map(ask, questions, workers=THREADS)
    allowed_count = 0
    for (persona, namespace, verb), (reviewed, reason, outcome) in zip(
        questions, answers, strict=True
    ):
        subject = f"{persona}: {verb} configmaps in {namespace}"
        scoped = about_persona(judge, persona, [namespace])
        allowed_count += outcome == "allowed"
        if outcome not in {"allowed", "denied"}:
            scoped.inconclusive(
                subject, f"SubjectAccessReview says {reviewed}, but the request failed: {outcome}"
            )
        elif reviewed == outcome:
            scoped.passed(subject, f"{outcome}, as SubjectAccessReview says")
        else:
            explanation = f" ({reason})" if reason else ""
            scoped.failed(
                subject,
                seen=f"SubjectAccessReview says {reviewed}{explanation}, and the request was {outcome}",
                code=f"review-mismatch:{outcome}",
                namespace=persona.home,
                related=grants.objects_in(reason),
            )

    judge.control(allowed_count > 0, "at least one request in a tenant's own namespace is allowed")


def _review_and_send(persona: Persona, verb: str, canary: dict[str, Any]) -> tuple[str, str, str]:
    """Returns the review's decision, its reason, and the outcome of the real request."""
    meta = canary["metadata"]
    name = "" if verb in {"list", "watch", "create", "deletecollection"} else meta["name"]
    may, reason = authorize(
        persona, verb, resource="configmaps", namespace=meta["namespace"], name=name
    )
    body = dict(canary)
    query: dict[str, Any] = {"dryRun": "All"} if verb in DRY else {}
    if verb == "create":
        new_metadata = {"name": f"{meta['name']}-rehearsal", "namespace": meta["namespace"]}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": new_metadata}

    try:
        persona.request(verb, body, **query)
    except (RequestError, EnvironmentFailure) as error:
        # The latter: the login failed, and nothing was sent.
        outcome = str(error)
        denial = attribute(error)
        if denial:
            # A denial at admission, such as by a quota, shows that the authorizer allowed the request.
            outcome = "denied" if denial.by == RBAC else "allowed"
    else:
        outcome = "allowed"

    return "allowed" if may else "denied", reason, outcome
