"""How tenants are created and deleted, and the operators that do it.

Start with ``test_lifecycle.py``.
"""
