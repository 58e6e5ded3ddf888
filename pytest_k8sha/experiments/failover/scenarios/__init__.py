"""Failover scenarios: a cluster or a network path fails under traffic, and the recovery is timed.

Start with `scenarios`.
"""
