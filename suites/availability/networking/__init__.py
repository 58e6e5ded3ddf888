"""The path of a request: DNS, ingress controllers, the network add-on and service meshes.

Start with ``test_dns.py``.
"""
