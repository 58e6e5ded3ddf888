"""The API servers, etcd, admission webhooks, and the load balancer in front of them.

Start with ``test_api_servers.py``.
"""
