"""Finds replicated databases, writes to their members, and injects faults into their primaries.

Start with `database`, then `failover_trial`.
"""
