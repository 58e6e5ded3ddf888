"""Limits on what tenants share: CPU, memory and the API server.

Start with ``test_quota.py``.
"""
