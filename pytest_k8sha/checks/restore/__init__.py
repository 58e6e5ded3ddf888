"""Checks that backups exist and can be restored.

Start with `manifests`.
"""
