"""What is computed from the objects of a cluster or from manifests: workloads, scheduling, network policies, RBAC,
tenants, and why something is down.

Start with `workloads`. Code that only checks use belongs beside them, in `pytest_k8sha.checks`.
"""
