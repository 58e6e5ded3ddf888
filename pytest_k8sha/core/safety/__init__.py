"""Protects a cluster from the tests: the impact guard and the journal.

Start with `guard`, which each request passes. `redact` keeps secrets out of all output.
"""
