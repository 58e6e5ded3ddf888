"""Checks that admission control rejects the pods and objects that a tenant must not create.

Start with `podsecurity`.
"""
