"""Remedies that several tenancy checks give."""

AUDIT_FIRST = "Begin with validationActions [Warn, Audit], and change to [Deny] when no running workload violates it."

CORRECT_BASELINE_VIOLATIONS = (
    "First correct the pods that `kubectl label --dry-run=server --overwrite namespace NAME "
    "pod-security.kubernetes.io/enforce=baseline` warns about, because their replacements would be refused."
)

ISOLATE_INGRESS = (
    "For the pods that no policy isolates yet, first allow the sources that connect today, such as the ingress "
    "controller and monitoring, because all others are dropped at once. Then select every pod of the namespace "
    "(podSelector: {}) with policyTypes [Ingress] and no rules."
)
