"""Sends real packets between probe pods, and records which connections succeed.

Start with `probe_pods`. `dial` sends the packets, and `connectivity_matrix` holds the results.
"""
