"""Injects faults into a running cluster, and measures their effect."""
