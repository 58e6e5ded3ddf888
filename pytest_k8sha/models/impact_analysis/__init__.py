"""The business impact analysis: services, with their recovery objectives.

Start with `bia`.
"""
