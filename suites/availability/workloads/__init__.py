"""The configuration of workloads: replicas, budgets, probes and references. No check here injects a fault.

Start with ``test_placement.py``.
"""
