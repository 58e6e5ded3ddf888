"""Scheduled read-only runs: their history, what is new in them, their metrics, and the manifests that install them.

Start with `night`.
"""
