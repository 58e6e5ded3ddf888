"""Predicts whether the next pod of a running workload would be admitted and started.

Start with `next_pods`.
"""
