"""The NetworkPolicy engine: compares what policies specify with what the network does.

`endpoints` defines the sources and destinations, `policy` parses the policies, `evaluate` applies them, and `admin`
adds the admin and baseline tiers; none of these contacts a cluster. `connectivity_matrix` holds the expected and
observed results.
"""
