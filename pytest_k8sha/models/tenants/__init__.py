"""Tenants: their identities, how they are found, and their creation from a template.

Start with `tenant`.
"""
