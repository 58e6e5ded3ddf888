"""The `kubectl` operations that `pytest_k8sha.Cluster` offers to tests.

Start with `verbs`.
"""
