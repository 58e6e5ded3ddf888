"""The rules for the specs of kcp's Workspaces and APIBindings, in manifests and on a cluster."""

import re
from collections.abc import Iterator

from pytest_k8sha.extension import Finding, LintRules, Object, Scope, lint_rule, value_at
from pytest_k8sha.lint.declarations import by_kind
from pytest_k8sha.lint.for_systems.guest_rules import NOT_CONFINED, UNUSABLE, at
from pytest_k8sha.systems.kcp import API_BINDING, WORKSPACE

_RBAC = "rbac.authorization.k8s.io"
_WRITING = {"*", "create", "update", "patch"}
_SENSITIVE = {
    ("", "secrets"): ({"*", "get", "list", "watch"}, "read every Secret"),
    (_RBAC, "clusterrolebindings"): (_WRITING, "write every ClusterRoleBinding"),
    (_RBAC, "rolebindings"): (_WRITING, "write every RoleBinding"),
}
"""Claimed resources, with the verbs that give an API's provider control of the workspace."""


def _path(obj: Object, field: str) -> Iterator[Finding]:
    path = value_at(obj, field)
    if path and "$" not in path and not re.fullmatch(r"[a-z0-9-]+(:[a-z0-9-]+)*", path):
        remedy = "write the names of the workspaces in lower case, separated by colons, as in root:org:team"
        yield UNUSABLE.failed(
            "invalid-path", at(obj, field), f"{path} is not the path of a workspace", remedy
        )


@lint_rule(UNUSABLE, kinds=[WORKSPACE])
def _workspace(workspace: Object, _: Scope) -> Iterator[Finding]:
    yield from _path(workspace, "spec.type.path")


@lint_rule(NOT_CONFINED, UNUSABLE, kinds=[API_BINDING])
def _binding(binding: Object, _: Scope) -> Iterator[Finding]:
    yield from _path(binding, "spec.reference.export.path")
    for index, claim in enumerate(value_at(binding, "spec.permissionClaims") or []):
        verbs, ability = _SENSITIVE.get(
            (claim.get("group") or "", claim.get("resource")), (set(), "")
        )
        covers_all = claim.get("all") or value_at(claim, "selector.matchAll")
        if (
            claim.get("state") == "Accepted"
            and covers_all
            and verbs & {*(claim.get("verbs") or ["*"])}
        ):
            yield NOT_CONFINED.failed(
                f"broad-claim:{claim['resource']}",
                at(binding, "spec.permissionClaims") / index,
                f"the provider of {value_at(binding, 'spec.reference.export.name')} may {ability} of the workspace",
                "label the objects that the provider needs, and accept the claim with a selector for that label",
            )


RULES = by_kind(__name__)
LINT_RULES = [LintRules.of(__name__)]
