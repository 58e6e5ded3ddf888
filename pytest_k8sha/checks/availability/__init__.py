"""Checks of the availability of the control plane and of workloads.

Start with `disruptions.pod_loss`, a typical check that injects a fault.
"""
