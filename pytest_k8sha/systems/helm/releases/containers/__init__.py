"""Finds out why a real container is not ready. Nothing here is imported for simulated nodes.

Start with `inspector`.
"""
