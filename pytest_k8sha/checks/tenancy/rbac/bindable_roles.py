"""Checks what a tenant gains from the roles that it may bind by name (resourceNames)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.forbidden_requests import review
from pytest_k8sha.checks.tenancy.rbac import permission_findings
from pytest_k8sha.checks.tenancy.rbac.rbac_equivalence import group_by_bindings
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.models.rbac import grants
from pytest_k8sha.models.rbac.access_scan import Scan, rules_of
from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, GROUP
from pytest_k8sha.models.rbac.rule_comparison import FORBIDDEN_IN_OWN_NAMESPACE, allows, granted
from pytest_k8sha.models.tenants.subjects import about_persona

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona

_KINDS = {"roles": "Role", "clusterroles": "ClusterRole"}
BIND = tuple(Pair("bind", GROUP, resource) for resource in _KINDS)
_WRITE_BINDINGS = tuple(Pair(verb, GROUP, "rolebindings") for verb in ("create", "update", "patch"))


def forbid_gains(judge: Judge, questions: Sequence[tuple[Persona, Sequence[str]]]) -> None:
    """Reports each role that a persona may bind by name in its namespaces, if it gains forbidden permissions."""
    for persona, namespaces in group_by_bindings(questions):
        scan = Scan(persona, namespaces[0])
        listed = rules_of(scan)
        if listed is None:
            about_persona(judge, persona, namespaces).inconclusive(
                f"{persona}: roles that it may bind in {scan.namespace}",
                f"a permission query failed: {scan.problems[0]}",
            )
            continue

        held, _ = listed
        bindable = [pair for pair in granted(held, BIND) if pair.name]
        if not bindable or not granted(held, _WRITE_BINDINGS):
            continue

        for namespace in namespaces:
            for pair in bindable:
                _judge_role(judge, persona, namespace, pair, held)


def _judge_role(
    judge: Judge, persona: Persona, namespace: str, bind: Pair, held: Sequence[Rule]
) -> None:
    judge = about_persona(judge, persona, [namespace])
    kind = _KINDS[bind.resource]
    role = f"{kind} {bind.name}"
    subject = f"{persona}: bind {role} in {namespace}"

    rules = _rules_of_role(persona.cluster, kind, bind.name, namespace)
    forbidden = granted(rules, FORBIDDEN_IN_OWN_NAMESPACE)
    gained = [pair for pair in forbidden if not allows(held, pair)]
    if not gained:
        judge.passed(subject, "the role adds no permission that a tenant must not have")
        return

    is_allowed, explanation = review(persona, bind, namespace)
    if not is_allowed:
        judge.passed(subject, "an access review denies it")
        return

    reason = explanation.text
    grant = grants.objects_in(reason)
    title = ""
    if grant:
        _, holder = grant
        title = f"{holder} can give itself {role} in namespace {namespace}, through {{object}}"

    judge.failed(
        subject,
        title=title,
        seen=f"may bind it to themselves, and can then {permission_findings.listing(gained)}: {reason}",
        remedy=_remedy(bind, held),
        name=str(persona),
        code=f"bind-by-name-allowed:{namespace}:{kind}/{bind.name}",
        namespace=permission_findings.namespace_for(persona, reason),
        related=grant,
    )


def _remedy(bind: Pair, held: Sequence[Rule]) -> str:
    """Never empties ``resourceNames``, because such a rule applies to every role. Leaves the bindable role as it
    is, because others may need it, as they do ``cluster-admin``."""
    step = f"remove {bind.name} from the resourceNames of the rule that allows bind"
    if any(set(rule.names) == {bind.name} and allows([rule], bind) for rule in held):
        step = f"delete the whole rule that allows bind on {bind.name}"
    return f"{step}. Never leave resourceNames empty, because that allows binding every role"


def _rules_of_role(cluster: ConnectedCluster, kind: str, name: str, namespace: str) -> list[Rule]:
    """Returns no rules for a role that does not exist. Raises `RequestError`."""
    scope = namespace if kind == "Role" else ""
    for role in cluster.snapshot.current(API_VERSION, kind, scope):
        if name_of(role) == name:
            return [Rule.of(rule) for rule in role.get("rules") or ()]
    return []
