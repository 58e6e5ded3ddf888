"""Ways to take over the namespace, the traffic or the volumes of another tenant.

Start with ``test_takeover.py``.
"""
