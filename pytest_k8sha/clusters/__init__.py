"""Creates, finds and deletes the clusters of a run, and provides the `Cluster` that tests use."""
