"""Creates, finds and deletes the clusters of a run, and connects to them.

Start with `cluster`. `spec` describes a cluster, and `provisioner` creates it.
"""
