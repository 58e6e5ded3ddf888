"""What a running pod can get from its node and from other tenants.

Start with ``test_token.py``.
"""
