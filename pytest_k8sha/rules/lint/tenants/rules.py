"""The rules of this package, and those that the systems of tenancy and admission report."""

from __future__ import annotations

from pytest_k8sha.rules.lint.engine.finding import Rule

WIDE_ROLE = Rule(
    "LNT-082",
    "warning",
    "A role that gives its users more than it seems to",
    "Its users can read Secrets, act as a more privileged account, or lift the limits of their namespace.",
    "list the resources and verbs that the users need",
    not_broken=("all-users-own", "reads-secrets"),
)
POLICY_NOT_LOADED = Rule(
    "LNT-086",
    "error",
    "An admission policy that its engine rejects or cannot apply",
    "The policy denies nothing.",
    "correct the policy",
)
POLICY_GAP = Rule(
    "LNT-087",
    "warning",
    "An admission policy that misses some of what it should deny",
    "A tenant gets past the policy with another container type, image name, annotation or namespace.",
    "extend the policy",
)
HIERARCHY = Rule(
    "LNT-088",
    "error",
    "Namespaces that do not fit their tenant, project or parent",
    "The controller rejects the namespace, or gives it no quota or policies.",
    "make the namespaces agree with the object that groups them",
)
