"""Shares the clusters of a run among the processes of pytest-xdist.

Start with `xdist`.
"""
