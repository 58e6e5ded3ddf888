"""Failover of a service between clusters: the plan, the mechanisms, and the scenarios that test them.

Start with `plan`.
"""
