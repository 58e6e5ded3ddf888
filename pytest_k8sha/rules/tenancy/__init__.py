"""Tenants: their identities, their creation from a template, and their permissions.

Start with `tenant`. This package has what the fixtures, the linter and the commands share with the checks. Code that
only checks use belongs beside them, in `suites.tenancy`.
"""
