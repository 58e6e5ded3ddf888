"""Finds the tenants and teams of an existing cluster.

Start with `mapping`, the file in which users list them. `proposal` generates that file from a cluster.
"""
