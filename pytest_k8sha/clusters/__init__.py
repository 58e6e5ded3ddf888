"""Creates, finds and deletes the clusters of a run, and provides the `Cluster` that tests use.

Start with `cluster`. `spec` describes a cluster, and `provisioner` creates it.
"""
