"""``k8sha chaos``. The package `experiments.faults` does the work.

Start with `chaos`.
"""
