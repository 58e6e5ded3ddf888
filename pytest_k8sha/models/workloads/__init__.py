"""The inventory: workloads of any kind, and the objects that affect their availability.

Start with `workload` and `model`. `inventory` reads them from a cluster.
"""
