"""Whether a restore has worked: claims are bound, pods are admitted and scheduled, and Services have endpoints.

Read `waiting` first. It reads the `state` of the cluster until the `verdicts` no longer change. On a local cluster,
`simulation` adds the nodes and volumes that no backup contains.
"""
