"""Observes the cluster itself during a fault: its API servers, leaders, nodes and pods.

Start with `control_plane`, or with `state_recorder` for nodes and pods.
"""
