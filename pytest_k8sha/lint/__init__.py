"""Lints manifests without a cluster, using the same rules as the cluster checks.

Start with `linter`, which lists the steps. `sources` reads the input, and `declarations` shows how to write a rule.
"""
