"""The lint rules that federation engines share. Each system reports its own mistakes under them."""

from __future__ import annotations

from pytest_k8sha.rules.lint.engine.finding import Rule

PAGE = "docs/federation.md#what-does-the-linter-find"

NOT_PLACED = Rule(
    "LNT-020",
    "error",
    "An object that does not reach the clusters that it is meant for",
    "The hub accepts it, and the member clusters get nothing, or not what the manifest says.",
    "correct the template or the placement",
    page=PAGE,
)
BAD_OVERRIDE = Rule(
    "LNT-021",
    "error",
    "An override that fails or has no effect",
    "The cluster keeps an old version of the object, or gets the shared values instead of its own.",
    "correct the override",
    page=PAGE,
)
BAD_DIVISION = Rule(
    "LNT-022",
    "error",
    "Replicas that are not divided as declared",
    "The clusters run fewer replicas than the total, or not in the declared proportion.",
    "make the weights, the limits and the total agree",
    page=PAGE,
)
NO_FAILOVER = Rule(
    "LNT-023",
    "error",
    "A failover that cannot happen or cannot complete",
    "The mistake shows only when a cluster is lost.",
    "leave another cluster that can take the replicas",
    page=PAGE,
)
REJECTED = Rule(
    "LNT-024",
    "error",
    "A setting that the federation engine rejects or ignores",
    "The schema allows it, but the engine's webhook or controller does not act on it.",
    "correct the setting",
    page=PAGE,
)
BLIND_CHECK = Rule(
    "LNT-025",
    "error",
    "A health check script that cannot report a failure",
    "The Job completes and no alert is sent, whatever the state of the clusters.",
    "make the script exit with an error when a check fails",
    page=PAGE,
)
ONLY_SPOT = Rule(
    "LNT-026",
    "warning",
    "A workload with a disruption budget that may run only on spot nodes",
    "A cloud provider reclaims spot nodes regardless of budgets, and may have none to replace them.",
    "prefer spot nodes with a preferred node affinity, instead of requiring them",
    page=PAGE,
)
RULES = (NOT_PLACED, BAD_OVERRIDE, BAD_DIVISION, NO_FAILOVER, REJECTED, BLIND_CHECK, ONLY_SPOT)
