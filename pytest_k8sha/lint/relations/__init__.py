"""Checks what the ``relations.yaml`` files declare: references, claims, limits and quorums.

Start with `schema`.
"""
