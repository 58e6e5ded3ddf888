"""Compares clusters: their status and their drift.

Start with `cluster_status` or `drift`.
"""
