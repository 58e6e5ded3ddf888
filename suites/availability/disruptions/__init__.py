"""Workloads while pods, nodes or zones fail, or the load changes. These checks inject faults.

Start with ``test_pod_loss.py``.
"""
