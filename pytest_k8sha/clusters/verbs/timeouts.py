"""Default timeouts. Tenants import them without the methods of `Cluster`, which are slow to import."""

READY_TIMEOUT = 120.0
"""The default timeout in seconds for a workload to become ready."""
