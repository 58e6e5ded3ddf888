"""Repeats a test with faults on its calls. The search itself is in `faults.calls`.

Start with `fault_search`.
"""
