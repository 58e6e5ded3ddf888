"""The rules of this package, and those that the systems of tenancy and admission report."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.engine.finding import Rule

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.engine.finding import Severity


def _rule(id_: str, severity: Severity, title: str, why: str, remedy: str) -> Rule:
    return Rule(id_, severity, title, why, remedy, page="docs/lint.md#tenants")


NOT_ENFORCED = _rule(
    "LNT-080",
    "error",
    "A quota, limit or Pod Security label that does not take effect",
    "The API server rejects the object or never enforces it, so the namespace has no such limit.",
    "correct the field",
)
PEERS = _rule(
    "LNT-081",
    "warning",
    "A NetworkPolicy peer that selects other pods than it seems to",
    "The policy drops traffic that the pods need, such as DNS, or allows connections with other tenants.",
    "select each peer by kubernetes.io/metadata.name and by the labels of its pods",
)
WIDE_ROLE = _rule(
    "LNT-082",
    "warning",
    "A role that gives its users more than it seems to",
    "Its users can read Secrets, act as a more privileged account, or lift the limits of their namespace.",
    "list the resources and verbs that the users need",
)
EMPTY_RULE = _rule(
    "LNT-083",
    "warning",
    "An RBAC rule that grants nothing",
    "The API server accepts any name in a rule, and denies the requests that the rule was meant to allow.",
    "name the resource and its API group as kubectl api-resources prints them",
)
SCHEMA = _rule(
    "LNT-084",
    "error",
    "A custom resource that does not match its CustomResourceDefinition",
    "The API server rejects the object, or drops the field.",
    "correct the field",
)
DEFINITION = _rule(
    "LNT-085",
    "error",
    "A CustomResourceDefinition that is rejected, or whose status is not protected",
    "The kind is not served, or each user who may write an object may also write its status.",
    "correct the definition",
)
POLICY_NOT_LOADED = _rule(
    "LNT-086",
    "error",
    "An admission policy that its engine rejects or cannot apply",
    "The policy denies nothing.",
    "correct the policy",
)
POLICY_GAP = _rule(
    "LNT-087",
    "warning",
    "An admission policy that misses some of what it should deny",
    "A tenant gets past the policy with another container type, image name, annotation or namespace.",
    "extend the policy",
)
HIERARCHY = _rule(
    "LNT-088",
    "error",
    "Namespaces that do not fit their tenant, project or parent",
    "The controller rejects the namespace, or gives it no quota or policies.",
    "make the namespaces agree with the object that groups them",
)
RULES = (NOT_ENFORCED, PEERS, WIDE_ROLE, EMPTY_RULE, SCHEMA, DEFINITION, POLICY_NOT_LOADED, POLICY_GAP, HIERARCHY)
