"""Checks from inside running pods that they cannot reach their node or the data of another tenant.

Start with `mounts`.
"""
