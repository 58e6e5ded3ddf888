"""Checks that workloads keep serving during rollouts, drains, scaling, and the loss of pods, nodes and zones.

Start with `pod_loss`.
"""
