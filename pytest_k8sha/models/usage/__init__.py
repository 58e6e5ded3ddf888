"""Judges usage against its limit, with the figures of earlier runs.

Start with `figures`.
"""
