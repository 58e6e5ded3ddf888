"""Moves the measured usage of lost pods to the pods and nodes that remain.

Start with `prediction`.
"""
