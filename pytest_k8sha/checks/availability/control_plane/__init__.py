"""Checks the API servers, etcd, leader election, and the admission webhooks that API requests depend on.

Start with `api_servers` for a read-only check, and `control_plane_loss` for one that injects a fault.
"""
