"""Compares clusters: their status, their drift, and how a change propagates.

Start with `cluster_status` or `drift`.
"""

VERBS = ("get", "list", "create", "update", "delete")
"""The verbs that are checked for each resource; the table shows ``all`` if each is allowed."""
