"""The lint rules that federation engines share. Each system reports its own mistakes under them."""

from __future__ import annotations

from pytest_k8sha.lint.engine.finding import Rule

NOT_PLACED = Rule(
    "LNT-020",
    "error",
    "An object that does not reach the clusters that it is meant for",
    "The hub accepts it, and the member clusters get nothing, or not what the manifest says.",
    "correct the template or the placement",
)
BAD_OVERRIDE = Rule(
    "LNT-021",
    "error",
    "An override that fails or has no effect",
    "The cluster keeps an old version of the object, or gets the shared values instead of its own.",
    "correct the override",
)
BAD_DIVISION = Rule(
    "LNT-022",
    "error",
    "Replicas that are not divided as declared",
    "The clusters run fewer replicas than the total, or not in the declared proportion.",
    "make the weights, the limits and the total agree",
)
NO_FAILOVER = Rule(
    "LNT-023",
    "error",
    "A failover that cannot happen or cannot complete",
    "The mistake shows only when a cluster is lost.",
    "leave another cluster that can take the replicas",
)
REJECTED = Rule(
    "LNT-024",
    "error",
    "A setting that the federation engine rejects or ignores",
    "The schema allows it, but the engine's webhook or controller does not act on it.",
    "correct the setting",
)
