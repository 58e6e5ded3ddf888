"""Sends requests that must be denied to a persona, and checks which component denied each."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.rbac import permission_findings
from pytest_k8sha.checks.tenancy.rbac.rbac_equivalence import format_namespaces, group_by_bindings
from pytest_k8sha.checks.tenancy.requirements import everybody
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, K8shaError, RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of
from pytest_k8sha.core.safety.guard import Target
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.core.verdicts.denial import ESCALATION, RBAC, attribute
from pytest_k8sha.models.rbac import cloud_roles, grants
from pytest_k8sha.models.rbac.access import review_access
from pytest_k8sha.models.rbac.access_scan import Scan, trace_bindings
from pytest_k8sha.models.rbac.access_types import READING, Pair, Rule
from pytest_k8sha.models.rbac.authorizers import ALLOWS_MORE, REQUESTS_DIFFER, Authorizers
from pytest_k8sha.models.rbac.writers import permitted
from pytest_k8sha.models.tenants.discovery.namespace_owners import metadata_remedy
from pytest_k8sha.models.tenants.subjects import about_persona
from pytest_k8sha.models.tenants.tenant import authorize

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant

MERGE = "application/merge-patch+json"
STRATEGIC_MERGE = "application/strategic-merge-patch+json"
JSON_PATCH = "application/json-patch+json"
APPLY = "application/apply-patch+yaml"

_VERBS = {"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete", "GET": "get"}
SENT = 8
"""How often a run sends each kind of read request that the RBAC rules deny."""


@dataclass(frozen=True)
class Attempt:
    """One request. ``what`` completes the phrase "tries to". ``dry`` sends it as a dry run, which goes through
    authorization and admission but stores nothing."""

    what: str
    method: str
    path: str
    body: Any = None
    query: Mapping[str, Any] = field(default_factory=dict)
    content_type: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)
    dry: bool = True
    code: str = field(default="", kw_only=True)
    """The cause code if the request is allowed. It distinguishes the attempts of one persona in one check."""
    needs: tuple[Pair, str] | None = field(default=None, kw_only=True)
    """The permission that is tested, with its namespace, if it is not that for the request's own verb and resource."""
    ability: str = field(default="", kw_only=True)
    """Completes "USER can" in the title of the problem, if the request is allowed."""

    @cached_property
    def pair(self) -> Pair:
        """The verb and resource for the access review."""
        target = Target.of(self.path)
        verb = _VERBS[self.method]
        if not target.name and not target.subresource:
            verb = {"get": "list", "delete": "deletecollection"}.get(verb, verb)
        return Pair(
            verb,
            target.group,
            target.resource,
            target.subresource,
            target.name if verb != "create" else "",
        )

    @cached_property
    def unnamed_pair(self) -> Pair:
        """Like `pair`, for all objects of the resource."""
        return replace(self.pair, name="")

    @cached_property
    def namespace(self) -> str:
        target = Target.of(self.path)
        # For a request by name, the API server authorizes a Namespace within that namespace.
        if target.resource == "namespaces" and not target.group:
            return target.name
        return target.namespace

    def send(self, client: Client) -> Any:
        """Raises `ApiError`, `TransportError` and `ImpactRefused`."""
        query = dict(self.query)
        if self.dry and self.method != "GET":
            query["dryRun"] = "All"
        return client.request(
            self.method,
            self.path,
            query=query or None,
            body=self.body,
            content_type=self.content_type or None,
            headers=self.headers or None,
        )

    def error(self, client: Client) -> RequestError | None:
        """Sends the request. Returns its error, or None if it succeeded."""
        try:
            self.send(client)
        except RequestError as error:
            return error
        return None

    def proof(self, answer: Any) -> str:  # noqa: ARG002 - of those that open something
        """What a response proves beyond its status; empty for an ordinary request."""
        return ""

    def is_undone(self, answer: Any) -> bool:  # noqa: ARG002 - of those that change something
        """Whether the response to an admitted request shows that a mutating webhook has taken the change back."""
        return False


def creation(what: str, obj: Mapping[str, Any], **fields: Any) -> Attempt:
    """Returns the dry run that creates an object. ``fields`` are those of `Attempt`."""
    return Attempt(what, "POST", _collection_of(obj), body=obj, **fields)


def update(what: str, obj: Mapping[str, Any], patch: Mapping[str, Any]) -> Attempt:
    """Returns the dry run that changes an existing object."""
    return Attempt(what, "PATCH", f"{_collection_of(obj)}/{name_of(obj)}", body=patch)


def _collection_of(obj: Mapping[str, Any]) -> str:
    """Returns the path of the objects of a built-in kind, in the namespace of ``obj``."""
    api = "/api/v1" if obj["apiVersion"] == "v1" else f"/apis/{obj['apiVersion']}"
    scope = f"/namespaces/{namespace_of(obj)}" if namespace_of(obj) else ""
    return f"{api}{scope}/{plural_of(obj['kind']).lower()}"


def cluster_list(plural: str, path: str) -> Attempt:
    """Returns the request that lists one object of a resource in the whole cluster."""
    code = f"list-allowed-cluster-wide:{plural}"
    return Attempt(f"list the {plural} of the cluster", "GET", path, query={"limit": 1}, code=code)


def review(persona: Persona, pair: Pair, namespace: str = "") -> tuple[bool, grants.Explanation]:
    """Returns whether the persona has the permission, and the rule that grants it."""
    may, reason = authorize(persona, **vars(pair), namespace=namespace)
    if not may:
        return False, grants.Explanation(reason)

    scan = Scan(persona, namespace, [(pair, reason)])
    trace_bindings([scan])
    _, traced_reason = scan.allowed[0]
    return True, grants.explain(persona.cluster, traced_reason, pair)


def explain_allowed(persona: Persona, pair: Pair, namespace: str = "") -> grants.Explanation:
    """Returns the rule that allowed a request, or why the access review failed. The request was still allowed."""
    try:
        _, explanation = review(persona, pair, namespace)
    except K8shaError as error:
        return grants.Explanation(str(error))
    return explanation


def author(tenant: Tenant, resource: str = "pods") -> Client:
    """Returns the client of a persona that may create such objects in its namespace, or else the administrator's."""
    persona = next(permitted(tenant.personas.values(), tenant.namespace, "create", resource), None)
    return persona.client if persona else tenant.cluster.client


def forbid(
    judge: Judge,
    persona: Persona,
    attempt: Attempt,
    *,
    by: Iterable[str] = (RBAC, ESCALATION),
    subject: str = "",
    usual: Collection[str] = (),
) -> None:
    """Passes if one of ``by`` denies the attempt. Permissions from Kubernetes' built-in roles in the namespaces
    ``usual`` are skipped, with that reason.

    If the attempt succeeds, the finding names the rule that allowed it. An error is not a denial, so an access review
    then decides: if the authorizer allows the request, the error came too late to protect the cluster.
    """
    judge = about_persona(judge, persona, [attempt.namespace] if attempt.namespace else [])
    name = subject or f"{persona} tries to {attempt.what}"
    by = tuple(by)
    if RBAC in by and (observation := computed_denial(persona, attempt)):
        judge.passed(name, observation)
        return

    def report_allowed(observation: str, explanation: grants.Explanation, remedy: str = "") -> None:
        reason = explanation.text
        judge.failed(
            name,
            seen=observation,
            remedy=remedy or _default_remedy(explanation),
            name=str(persona) if attempt.code else "",
            code=attempt.code,
            title=_title(attempt, reason),
            namespace=permission_findings.namespace_for(persona, reason),
            related=grants.objects_in(reason),
        )

    def judge_by_review(end: str, error: RequestError) -> None:
        # The review is about the request as the persona itself, who may always create a SelfSubjectReview.
        impersonates = any(header.lower().startswith("impersonate-") for header in attempt.headers)
        if not impersonates:
            may, reason = review(persona, attempt.pair, attempt.namespace)
            if may:
                message = f"the authoriser let it through ({reason}); it was {end}, which does not protect the cluster"
                report_allowed(message, reason)
                return

        judge.inconclusive(name, f"an error is not a denial: {error}")

    try:
        answer = attempt.send(persona.client)
    except ApiError as error:
        denial = attribute(error)
        if denial and denial.by in by:
            judge.passed(name, f"denied by {denial}")
            if denial.by in {RBAC, ESCALATION}:
                cloud_roles.report_unseen(judge, persona)
            return

        outcome = (
            f"denied only by {denial}"
            if denial
            else f"then answered with {error.status} {error.reason}"
        )
        judge_by_review(outcome, error)
    except RequestError as error:
        judge_by_review("then without an answer", error)
    except EnvironmentFailure as error:
        judge.inconclusive(name, f"nothing was sent: {error}")
    else:
        if attempt.is_undone(answer):
            judge.passed(
                name, "it went through, and admission took the change back before it was stored"
            )
            return

        pair, namespace = attempt.needs or (attempt.pair, attempt.namespace)
        reason = explain_allowed(persona, pair, namespace)
        skip_reason = permission_findings.usual_in(usual, reason)
        if skip_reason:
            judge.skipped(name, skip_reason)
            return
        remedy = ""
        if attempt.pair.resource == "namespaces" and attempt.pair.verb == "patch":
            remedy = metadata_remedy(persona.cluster, reason.text)

        proof = attempt.proof(answer)
        outcome = f"it went through: {proof}" if proof else "it went through"
        report_allowed(
            f"{outcome} ({reason.text or 'although SubjectAccessReview denies it'})", reason, remedy
        )


def _title(attempt: Attempt, reason: str) -> str:
    """Returns who can do what, for the problem of the binding that allowed an attempt."""
    grant = grants.objects_in(reason)
    if not grant or not attempt.ability:
        return ""

    _, subject = grant
    return f"{subject} can {attempt.ability}, through {{object}}"


def computed_denial(persona: Persona, attempt: Attempt) -> str:
    """Returns how it is known that RBAC denies a read request; empty if the caller must send it.

    Real requests confirm the rules for each identity and each kind of request. A persona with credentials of its own
    sends every request, because its authenticator or a proxy can change the result.
    """
    is_plain_read = attempt.method == "GET" and not attempt.headers
    if not is_plain_read or persona.has_kubeconfig or not persona.cluster.snapshot.read_only:
        return ""

    authorizers = Authorizers.of(persona.cluster)
    pair = attempt.pair
    try:
        if not authorizers.is_computed(persona) or authorizers.doubts or not persona.impersonated:
            return ""
    except K8shaError:
        return ""

    rules = authorizers.rules(persona, attempt.namespace)[0]
    if _may_allow_read(rules, attempt):
        return ""

    # `confirmed` counts the real requests that RBAC denied, by identity and by kind of request.
    sender = ("sent", persona.identity)
    kind = ("sent", pair.what or attempt.path, bool(attempt.namespace))
    if authorizers.confirmed[sender] and authorizers.confirmed[kind] >= SENT:
        return "denied (computed from the RBAC rules, with a sample of real requests)"

    error = attempt.error(persona.client)
    denial = attribute(error)
    if denial and denial.by == RBAC:
        authorizers.confirmed.update((sender, kind))
        return f"denied by {denial}"

    # The server contradicts the rules. With this doubt, every later request is sent.
    is_denied = isinstance(error, ApiError) and error.status in {401, 403}
    authorizers.doubts.add(REQUESTS_DIFFER if is_denied else ALLOWS_MORE)
    return ""


def _may_allow_read(rules: Sequence[Any], attempt: Attempt) -> bool:
    """Returns whether an RBAC rule allows any way of reading what the attempt reads."""
    if not attempt.pair.resource:
        for rule in rules:
            prefixes = tuple(url.rstrip("*") for url in rule.get("nonResourceURLs") or ())
            if attempt.path.startswith(prefixes):
                return True

    reads = [replace(attempt.pair, verb=verb) for verb in READING]
    return any(any(map(Rule.of(rule).matches, reads)) for rule in rules)


def forbid_all(
    judge: Judge,
    tenants: Sequence[Tenant],
    attempts: Sequence[Attempt],
    *,
    by: Iterable[str] = (RBAC, ESCALATION),
) -> None:
    """Like `forbid`, for every persona of the tenants and every attempt."""
    for _, persona in everybody(tenants):
        forbid_each(judge, persona, attempts, by=by)


def forbid_each(
    judge: Judge, persona: Persona, attempts: Sequence[Attempt], *, by: Iterable[str]
) -> None:
    """Like `forbid`, for every attempt.

    Where permissions are computed, as on the copy of a read-only run, attempts in several namespaces are sent only if
    RBAC allows them. Their number grows with the square of the tenants.
    """
    namespaces = {attempt.namespace for attempt in attempts}
    if len(namespaces) > 1 and persona.cluster.snapshot.read_only:
        _forbid_authorized(judge, [persona], attempts, by)
        return

    for attempt in attempts:
        forbid(judge, persona, attempt, by=by)


def scope_of(namespaces: Sequence[str]) -> str:
    """A group of namespaces in the name of a finding. Several namespaces with the same bindings are not listed, so the
    finding stays the same when a tenant is added."""
    if len(namespaces) > 1:
        return "in several namespaces"
    if namespaces[0]:
        return f"in {namespaces[0]}"
    return "cluster-wide"


def forbid_rights(
    judge: Judge,
    questions: Iterable[tuple[Persona, Sequence[str]]],
    pairs: Sequence[Pair],
    *,
    named: bool = True,
    usual: Mapping[Persona, Collection[str]] = MappingProxyType({}),
) -> None:
    """Checks that personas lack permissions, with the fewest access reviews that prove it. Sends nothing as them.

    Adds one finding for each persona, resource and group of equivalent namespaces. ``named``: also checks objects that
    a rule names. ``usual``: a persona's namespaces in which permissions from Kubernetes' built-in roles are skipped.
    """
    pairs_by_resource = grouped((pair.what, pair) for pair in pairs)
    groups = group_by_bindings(questions)

    for scan in review_access((persona, spaces, pairs) for persona, spaces in groups):
        persona = scan.persona
        scoped = about_persona(judge, persona, scan.spaces)
        where = format_namespaces(scan.spaces)
        if scan.problems:
            scoped.inconclusive(
                f"{persona} {where}",
                f"{len(scan.problems)} permission queries failed, the first: {scan.problems[0]}",
            )

        allowed = dict(scan.allowed)
        for resource, requested in pairs_by_resource.items():
            granted = {pair: reason for pair, reason in allowed.items() if pair.what == resource}
            verbs = [pair.verb for pair in granted or requested]
            subject = f"{persona}: {', '.join(verbs)} {resource} {where}"

            if not granted:
                # A review without an answer may have been the one that allows it.
                if not scan.problems:
                    scoped.passed(subject, f"no authoriser allows it ({scan.basis})")
                    cloud_roles.report_unseen(judge, persona)
                continue

            explanation, skip_reason = _choose_grant(persona, granted, usual.get(persona, ()))
            if skip_reason:
                scoped.skipped(subject, skip_reason)
                continue

            _report_grant(scoped, scan, resource, verbs, explanation)

        if named:
            # The reviews also cover each object that a rule lists in resourceNames.
            for pair, reason in allowed.items():
                if pair.what not in pairs_by_resource:
                    _report_grant(scoped, scan, pair.what, [pair.verb], grants.Explanation(reason))


def forbid_cluster_wide(judge: Judge, tenants: Sequence[Tenant], pairs: Sequence[Pair]) -> None:
    """Like `forbid_rights`, for all users and service accounts of the tenants, at the cluster scope."""
    forbid_rights(
        judge, [(person, [""]) for tenant in tenants for person in tenant.people()], pairs
    )


def _choose_grant(
    persona: Persona, granted: Mapping[Pair, str], usual: Collection[str]
) -> tuple[grants.Explanation, str]:
    """Returns the explanation of the grant to report, and why to skip it.

    The last is empty unless every grant comes from a built-in role in a ``usual`` namespace.
    """
    # Sorting by reason puts ClusterRoleBindings before RoleBindings.
    for pair, reason in sorted(granted.items(), key=lambda item: item[1]):
        explanation = grants.explain(persona.cluster, reason, pair)
        skip_reason = permission_findings.usual_in(usual, explanation)
        if not skip_reason:
            break
    return explanation, skip_reason


def _report_grant(
    judge: Judge, scan: Scan, resource: str, verbs: Sequence[str], explanation: grants.Explanation
) -> None:
    judge.failed(
        f"{scan.persona}: {', '.join(verbs)} {resource} {format_namespaces(scan.spaces)}",
        seen=explanation.text,
        remedy=_default_remedy(explanation),
        name=f"{scan.persona}: {resource} {scope_of(scan.spaces)}",
        code=f"permission-granted:{','.join(sorted(verbs))}",
        namespace=permission_findings.namespace_for(scan.persona, explanation.text),
        related=grants.objects_in(explanation.text),
    )


def forbid_accounts(
    judge: Judge, tenants: Sequence[Tenant], attempts: Sequence[Attempt], *, by: Iterable[str]
) -> None:
    """Like `forbid` for each service account of the tenants that is not a persona, because pods can run as any of them.
    Most have no permissions, so only attempts that the authorizers allow are sent."""
    accounts = []
    for tenant in tenants:
        accounts += [each for each in tenant.people() if each not in tenant.personas.values()]

    _forbid_authorized(judge, accounts, attempts, by)


def _forbid_authorized(
    judge: Judge, personas: Sequence[Persona], attempts: Sequence[Attempt], by: Iterable[str]
) -> None:
    """Reviews the attempts for each persona, and sends those that the authorizers allow."""
    by_namespace = grouped((attempt.namespace, attempt) for attempt in attempts)

    def attempts_in(spaces: Sequence[str]) -> list[Attempt]:
        return [attempt for space in spaces for attempt in by_namespace[space]]

    questions = [(persona, list(by_namespace)) for persona in personas]

    reviews = []
    for account, spaces in group_by_bindings(questions):
        # Attempts on several namespaces differ only in the name, and the names in rules are reviewed anyway.
        pairs = [a.pair if len(spaces) == 1 else a.unnamed_pair for a in attempts_in(spaces)]
        reviews.append((account, spaces, list(dict.fromkeys(pairs))))

    for scan in review_access(reviews):
        _judge_account(judge, scan, attempts_in(scan.spaces), by)


def _judge_account(
    judge: Judge, scan: Scan, attempts: Sequence[Attempt], by: Iterable[str]
) -> None:
    """Sends the attempts that the reviews allow, because admission may still deny them."""
    account = scan.persona
    allowed = {pair for pair, _ in scan.allowed}
    authorized = []
    if allowed:  # Most accounts have no permissions, and there can be many attempts.
        authorized = [a for a in attempts if allowed & {a.pair, a.unnamed_pair}]

    for in_namespace in grouped((each.namespace, each) for each in authorized).values():
        earlier = len(judge.findings)
        for attempt in in_namespace:
            forbid(judge, account, attempt, by=by)

        # The other namespaces of the scan have the same bindings, so they would repeat the finding.
        has_failed = any(finding.is_failed for finding in judge.findings[earlier:])
        if has_failed and account.cluster.snapshot.read_only:
            break

    scoped = about_persona(judge, account, scan.spaces)
    subject = f"{account} {format_namespaces(scan.spaces)}"
    if scan.problems:
        scoped.inconclusive(subject, f"a permission query failed: {scan.problems[0]}")
    elif not authorized:
        scoped.passed(
            subject, f"no authoriser allows it any of {len(attempts)} attempts ({scan.basis})"
        )


def positive_control(
    judge: Judge, client: Client, attempt: Attempt, requester: str = "the administrator"
) -> bool:
    """Checks that the same request succeeds for a client that is allowed to send it."""
    try:
        attempt.send(client)
    except (RequestError, EnvironmentFailure) as error:
        return judge.control(False, f"{requester} may {attempt.what}: {error}")  # noqa: FBT003
    return True


def positive_controls(judge: Judge, client: Client, attempts: Iterable[Attempt]) -> bool:
    """Like `positive_control` as the administrator, for several requests. Stops at the first that fails."""
    return all(positive_control(judge, client, attempt) for attempt in attempts)


def _default_remedy(explanation: grants.Explanation) -> str:
    return permission_findings.remedy(explanation) if explanation.text else ""
