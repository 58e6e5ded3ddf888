"""Checks that a tenant cannot take more than its share: quotas, LimitRanges, priorities and API requests.

Start with `quota`.
"""
