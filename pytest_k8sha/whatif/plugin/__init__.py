"""Attaches the rehearsals to pytest: starts the copy of each cluster, and rehearses the patches of its problems there.

Start with `hooks`, which pytest loads.
"""
