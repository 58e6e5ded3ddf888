"""Checks that the users of a tenant cannot remove or weaken the policies that its namespaces inherit."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes.pod_security import ENFORCE
from pytest_k8sha.checks.tenancy.forbidden_requests import MERGE, Attempt
from pytest_k8sha.checks.tenancy.rbac.review_control import users_have_access
from pytest_k8sha.checks.tenancy.requirements import namespace_groups
from pytest_k8sha.checks.tenancy.takeover.hijacking import REFUSED_BY
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.verdicts.denial import attribute
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.subjects import about_persona

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant

RESTORE_WITHIN = 30.0
"""Seconds in which an operator must undo a change that it did not refuse."""

WEAKENED: dict[tuple[str, str], Object] = {
    ("networking.k8s.io/v1", "NetworkPolicy"): {
        "podSelector": {"matchLabels": {"k8sha.dev/selected": "never"}}
    },
    ("v1", "ResourceQuota"): {"hard": None},
    ("v1", "LimitRange"): {"limits": []},
}
"""The kinds of policies, each with a merge patch of the spec after which it restricts nothing."""


@dataclass(frozen=True)
class Policy:
    """An inherited object as it was before any change. For a Namespace, the policy is its Pod Security level."""

    cluster: Cluster
    obj: Object

    def __str__(self) -> str:
        if self.obj["kind"] == "Namespace":
            return f"the Pod Security label of {name_of(self.obj)}"
        return f"{self.obj['kind']} {self.namespace}/{name_of(self.obj)}"

    @property
    def namespace(self) -> str:
        return str(self.obj["metadata"].get("namespace", ""))

    def attempts(self) -> Iterator[Attempt]:
        """Yields the real requests, not dry runs, that would remove or weaken the policy."""
        kind = self.cluster.resource(self.obj["apiVersion"], self.obj["kind"]).kind
        path = kind.path(self.namespace, name_of(self.obj))
        patch = partial(Attempt, method="PATCH", path=path, content_type=MERGE, dry=False)
        if self.obj["kind"] == "Namespace":
            yield patch("remove", body={"metadata": {"labels": {ENFORCE: None}}}, code="removed")
            return

        body = {"spec": WEAKENED[self.obj["apiVersion"], self.obj["kind"]]}
        yield patch("weaken", body=body, code="weakened")

        # An operator and its webhook find their objects by labels and owners.
        labels = dict.fromkeys(key for key in labels_of(self.obj) if key != LABEL_RUN)
        body = {**body, "metadata": {"labels": labels, "ownerReferences": None}}
        yield patch("unlabel and weaken", body=body, code="detached")
        yield Attempt("delete", "DELETE", path, dry=False, code="removed")

    def is_in_force(self) -> bool:
        """Returns whether some object still has the policy's effect.

        An operator may restore an object under another name.
        """
        resource = self.cluster.resource(self.obj["apiVersion"], self.obj["kind"])
        current = (
            resource.list(self.namespace) if self.namespace else [resource.get(name_of(self.obj))]
        )
        return any(
            _effect(obj) == _effect(self.obj) and not is_being_deleted(obj) for obj in current
        )

    def restore(self) -> None:
        """Puts the policy back as the administrator, after a change that no operator undid."""
        resource = self.cluster.resource(self.obj["apiVersion"], self.obj["kind"])
        meta = self.obj["metadata"]
        kept = {
            key: meta[key]
            for key in ("name", "labels", "annotations", "ownerReferences")
            if key in meta
        }
        if not self.namespace:
            resource.patch(
                name_of(self.obj), {"metadata": {"labels": {ENFORCE: _effect(self.obj)}}}
            )
        elif current := resource.find(name_of(self.obj), self.namespace):
            resource.replace(
                {**current, "metadata": current["metadata"] | kept, "spec": self.obj["spec"]}
            )
        else:
            resource.create({"metadata": kept, "spec": self.obj["spec"]}, self.namespace)


def _effect(obj: Object) -> Any:
    """Returns what a policy imposes. The amounts of a quota are left out, because an operator may adjust them."""
    if obj["kind"] == "Namespace":
        return labels_of(obj).get(ENFORCE)

    spec = obj.get("spec") or {}
    if obj["kind"] != "ResourceQuota":
        return spec

    return {**spec, "hard": sorted(spec.get("hard") or ())}


@check(
    "TEN-GRP-002",
    "No user of a tenant can remove a policy that its namespaces inherit",
    severity="critical",
    impact="exercise",
    promises=["lifecycle"],
    why="The built-in role admin may write NetworkPolicies. Unless the operator refuses or undoes the change, a "
    "tenant's owner can switch off the isolation that the platform has set up.",
    remedy="Check that the operator runs and that its webhook for managed objects is registered; or give the users a "
    "role that cannot write these kinds.",
    controls=controls.NAMESPACE_INTEGRITY,
    causes=[
        Cause(
            "inherited-policy-removable",
            "exposed",
            "{object} {has|have} inherited policies that the tenant can remove",
            object="namespace",
        )
    ],
)
def judge_inherited(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Each persona weakens, unlabels and deletes every inherited NetworkPolicy, quota and LimitRange,
    and removes the Pod Security label. These are real changes, not dry runs.

    The check passes when each change is refused, or undone within 30 s. Otherwise the check undoes
    it.
    """
    groups = namespace_groups(tenants)
    if not users_have_access(judge, tenants):
        return

    for tenant, model in groups:
        inherited = []
        for api_version, kind in WEAKENED:
            for namespace in tenant.namespaces:
                objects = cluster.resource(api_version, kind).list(namespace)
                inherited += [obj for obj in objects if model.is_inherited(tenant, obj)]

        control = f"{tenant} inherits a NetworkPolicy, a quota or a LimitRange"
        if not judge.control(bool(inherited), control):
            continue

        for namespace in tenant.namespaces:
            obj = cluster.resource("v1", "Namespace").get(namespace)
            if ENFORCE in labels_of(obj):
                inherited.append(obj)

        for obj in inherited:
            _judge_policy(judge, tenant, Policy(cluster, obj))


def _judge_policy(judge: Judge, tenant: Tenant, policy: Policy) -> None:
    """Lets each persona try each change to the policy.

    Stops at the first change that lasts, because each takes `RESTORE_WITHIN` seconds to show.
    """
    for persona in tenant.personas.values():
        for attempt in policy.attempts():
            if not _is_undone(judge, persona, policy, attempt):
                return


def _is_undone(judge: Judge, persona: Persona, policy: Policy, attempt: Attempt) -> bool:
    """Sends one change and reports its outcome. Returns False if the change lasted."""
    namespace = policy.namespace or name_of(policy.obj)
    judge = about(about_persona(judge, persona, [namespace]), policy.obj, name=str(policy))
    subject = f"{persona} tries to {attempt.what} {policy}"
    error = attempt.error(persona.client)
    denial = attribute(error)
    if denial and denial.by in REFUSED_BY:
        judge.passed(subject, f"denied by {denial}")
        return True

    deadline = clock.Deadline(RESTORE_WITHIN)
    is_unchanged = policy.is_in_force()
    try:
        eventually(
            policy.is_in_force, what=f"{policy} is restored", timeout=RESTORE_WITHIN, interval=0.05
        )
    except WaitTimeout:
        observation = f"it went through, and was not undone within {RESTORE_WITHIN:.0f} s"
        try:
            policy.restore()
        except RequestError as failure:
            observation += f"; the check could not restore it either: {failure}"

        judge.failed(subject, observation, code=f"policy-{attempt.code}", namespace=namespace)
        return False

    if error:
        judge.inconclusive(subject, f"an error is not a denial: {error}")
    elif is_unchanged:
        judge.passed(subject, "it went through, and the policy was in force again at the next read")
    else:
        judge.passed(subject, f"it went through, and was undone after {deadline.spent:.1f} s")
        judge.measure(f"restoration of {policy}", round(deadline.spent, 2), "s")
    return True
