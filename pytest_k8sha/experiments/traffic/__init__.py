"""Sends user traffic to a service during faults, and evaluates it.

Start with `driver`, which tests, checks, drills and charts share. `block` measures one block of a test with it, for
`traffic` (`Cluster.traffic`) and for `enforced_probe` (`pytest_k8sha.availability`).
"""
