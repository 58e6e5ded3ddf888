"""The rules of ``k8sha lint`` for Linkerd."""

from pytest_k8sha.extension import Rule

REJECTED = Rule(
    "LNT-040",
    "error",
    "A Linkerd object that the API server or Linkerd's webhook rejects",
    "The object is not created, so its policy, route or link does not exist.",
    "correct the field",
)
INEFFECTIVE_ROUTE = Rule(
    "LNT-043",
    "warning",
    "A traffic split, route or profile that Linkerd does not apply as written",
    "Requests fail, or go to other backends than intended.",
    "route with one HTTPRoute whose backends exist",
    broken_warnings=("zero-weights", "no-port", "unknown-port"),
)
