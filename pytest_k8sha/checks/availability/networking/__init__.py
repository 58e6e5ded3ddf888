"""Checks the components that requests pass through: DNS, ingress controllers, meshes and network add-ons.

Start with `ingress_references` for a read-only check, and `cluster_dns` for one that injects a fault.
"""
