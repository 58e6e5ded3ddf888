"""Starts the copy of each cluster, and rehearses the patches of its problems there.

Start with `copy_lifecycle`.
"""
