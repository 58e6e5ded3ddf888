"""Rules over workloads: manifests, placement, disruption budgets, autoscalers, webhooks and Ingresses.

A rule is pure logic over objects as the API server returns them, so the linter can apply it to manifests. Its check
(``check_*``) is declared directly above it.

Start with `workload` and `model`, the input of every rule. `disruptions.updates` is a typical rule.
"""
