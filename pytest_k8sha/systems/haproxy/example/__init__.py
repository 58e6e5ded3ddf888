"""An example of a service in two clusters, for tests and for a first try: `k8sha failover example`.

Start with `environment`.
"""
