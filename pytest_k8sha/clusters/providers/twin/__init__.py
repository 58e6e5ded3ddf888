"""The `twin` provider: a copy of a cluster on a local control plane.

Start with `provider`.
"""
