"""``k8sha chaos``. The package `faults.chaos` does the work.

Start with `chaos`.
"""
