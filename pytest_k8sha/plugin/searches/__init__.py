"""Repeats a test with faults on its calls. The search itself is in `experiments.calls`.

Start with `fault_search`.
"""
