"""The rules of this package, and those that the systems of tenancy and admission report."""

from __future__ import annotations

from pytest_k8sha.lint.engine.finding import Rule

WIDE_ROLE = Rule(
    "LNT-082",
    "warning",
    "A role that gives its users more than it seems to",
    "Its users can read Secrets, act as a more privileged account, or lift the limits of their namespace. The rule "
    "reads the roles that are bound to users or groups, and also finds those that write Endpoints.",
    "list the resources and verbs that the users need",
    not_broken=("all-users-own", "reads-secrets"),
)
POLICY_NOT_LOADED = Rule(
    "LNT-086",
    "error",
    "An admission policy that its engine rejects or cannot apply",
    "The policy denies nothing. The rule finds a Gatekeeper template whose name is not its kind, a parameter that the "
    "template does not declare, a deprecated Rego function, and an invalid configuration of Polaris. Rego is searched "
    "as text, and not compiled. A constraint is evaluated only if its template is in the manifests.",
    "correct the policy",
)
POLICY_GAP = Rule(
    "LNT-087",
    "warning",
    "An admission policy that misses some of what it should deny",
    "A tenant gets past the policy with another container type, image name, annotation or namespace. The rule finds a "
    "Gatekeeper policy that skips init or ephemeral containers, workloads, or a namespace that all others cover; a "
    "registry prefix without a slash; and what the Polaris webhook lets through.",
    "extend the policy",
)
HIERARCHY = Rule(
    "LNT-088",
    "error",
    "Namespaces that do not fit their tenant, project or parent",
    "The controller rejects the namespace, or gives it no quota or policies. For HNC, Capsule and Rancher, the rule "
    "finds a cycle of parents, a subnamespace with two parents, an owner without its full name, and a project without "
    "its cluster.",
    "make the namespaces agree with the object that groups them",
)
