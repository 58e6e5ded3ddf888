"""How a change propagates to the clusters of a fleet.

Start with `plan`, then `propagation`.
"""
