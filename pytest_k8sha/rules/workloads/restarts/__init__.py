"""Rules that predict whether a running workload would start again."""
