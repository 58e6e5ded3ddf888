"""The backup tools of a cluster, and the claims that they can save.

Start with `tools`.
"""
