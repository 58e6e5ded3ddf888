"""Injects faults into a running cluster, and measures their effect.

Start with `chaos` for faults, and `probes` for measurements.
"""
