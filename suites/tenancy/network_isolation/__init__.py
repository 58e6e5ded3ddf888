"""Connections between tenants, and the policies of networks and service meshes that limit them.

Start with ``test_network.py``.
"""
