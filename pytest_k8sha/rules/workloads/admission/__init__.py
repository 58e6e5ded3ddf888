"""Whether the API server admits new pods: admission webhooks, sidecar injectors and ResourceQuotas.

Start with `webhooks`.
"""
