"""Faults on the calls of one workload, and the search for the faults that fail a test.

Start with `search`.
"""
