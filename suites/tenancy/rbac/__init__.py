"""The permissions of the users and service accounts of a tenant.

Start with ``test_access.py``.
"""
