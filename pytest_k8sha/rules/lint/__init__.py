"""Lints manifests without a cluster, using the same rules as the cluster checks."""
