"""Checks how tenants are created, kept complete and deleted.

Start with `lifecycle`.
"""
