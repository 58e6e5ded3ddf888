"""Checks tenants that have a control plane of their own.

Start with `guest_api`.
"""
