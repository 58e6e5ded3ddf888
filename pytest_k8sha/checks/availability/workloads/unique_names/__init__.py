"""The rule that only one object uses a route, a port or an address that must be unique.

Start with `check`.
"""
