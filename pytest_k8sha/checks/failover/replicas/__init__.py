"""Finds the databases that replicate from another cluster, and compares their passwords with those of their source.

Start with `model`, which each database system fills in. `servers` reads the databases of charts and plain manifests,
`sources` finds what a replica follows, `passwords` reads the Secrets, and `survey` combines them.
`links` gives the rehearsal of a standby the replicas that have other names.
"""
