"""StatefulSets, databases, volumes and storage systems.

Start with ``test_stateful.py``.
"""
