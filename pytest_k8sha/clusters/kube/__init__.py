"""Kubernetes API access: a raw-JSON client, discovery, resources, watches, manifests. Imported on first use only.

Start with `client`, and `resources` for the operations on one kind. What the fields of an object mean belongs in
`core.kubernetes`.
"""
