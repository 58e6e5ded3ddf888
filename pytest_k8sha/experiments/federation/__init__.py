"""How a change propagates to the clusters of a fleet.

Start with `plan`, then `propagation`.
"""

VERBS = ("get", "list", "create", "update", "delete")
"""The verbs that are checked for each resource; the table shows ``all`` if each is allowed."""
