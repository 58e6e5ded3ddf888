"""How findings become a verdict.

Start with `judge`.
"""
