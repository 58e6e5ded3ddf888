"""Checks that a tenant cannot take over the namespaces, traffic or volumes of another.

Start with `hijacking`.
"""
