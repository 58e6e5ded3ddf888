"""Tenants with a control plane of their own, such as a vcluster.

Start with ``test_guests.py``.
"""
