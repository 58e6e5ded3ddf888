"""Checks whether a running workload would start again.

Start with `checks`.
"""
