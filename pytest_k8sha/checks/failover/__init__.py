"""Checks that clusters are consistent, and that a service fails over between them.

Start with `service_failover`.
"""
