"""What a loss, a drain, a change or an upgrade would do, before it happens.

Start with ``test_whatif.py``.
"""
