"""Lint rules for the objects that set up a tenant: quotas, NetworkPolicies, roles and custom resources.

Start with `rules`.
"""
