"""The monitoring plan, and the trial that loses a cluster to see whether an alert fires.

Start with `plan`.
"""
