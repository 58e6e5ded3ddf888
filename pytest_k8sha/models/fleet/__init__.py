"""Compares clusters: their status and their drift.

Start with `cluster_status` or `drift`.
"""

VERBS = ("get", "list", "create", "update", "delete")
"""The verbs that are checked for each resource; the table shows ``all`` if each is allowed."""
