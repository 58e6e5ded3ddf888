"""The resources of a tenant: its quotas and LimitRanges, its usage, and their cost.

Start with `resource_limits` or `usage`.
"""
