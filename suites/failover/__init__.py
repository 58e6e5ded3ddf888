"""Does failover work?

The checks of several clusters, and of the systems that connect them.
Start with ``test_scenarios.py`` for tests to copy, or with ``test_failover.py``.
"""
