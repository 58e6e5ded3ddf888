"""Fixes for the failed findings of the read-only tenancy checks.

Start with `bindings`. There is no fix without the permission to read what it depends on.
"""
