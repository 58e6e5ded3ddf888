"""Compares a run with an earlier one. A finding counts as fixed only if its subject was evaluated again.

Start with `compare`.
"""
