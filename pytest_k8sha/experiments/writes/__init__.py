"""`Cluster.writes`: writes during the faults of a test, and finds those that were lost. Read `continuous` first."""
