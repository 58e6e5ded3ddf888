"""Whether the API server admits new pods: admission webhooks and sidecar injectors.

Start with `webhooks`. ResourceQuotas are evaluated in `core/kubernetes/pod_quotas`.
"""
