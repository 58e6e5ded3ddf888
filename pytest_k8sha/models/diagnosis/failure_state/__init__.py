"""Captures the state of a cluster after a test has failed, without secrets.

Start with `diagnostics`.
"""
