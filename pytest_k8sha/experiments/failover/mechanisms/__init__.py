"""Adapters for existing mechanisms that move a service from one cluster to another.

Start with `base`.
"""
