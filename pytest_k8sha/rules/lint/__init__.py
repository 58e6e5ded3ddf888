"""Lints manifests without a cluster, using the same rules as the cluster checks.

Start with `linter`, which lists the steps. `files` reads the input, with the help of `unrendered`, `roots` and
`renderers` for charts and kustomizations. `declarations` shows how to write a rule.
"""
