"""``k8sha drill``. The package `pytest_k8sha.drills` does the work.

Start with `drill`.
"""
