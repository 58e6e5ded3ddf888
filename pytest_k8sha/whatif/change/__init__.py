"""Applies rendered manifests to a copy of a cluster, and reports the effects.

Start with `rehearsal`.
"""
