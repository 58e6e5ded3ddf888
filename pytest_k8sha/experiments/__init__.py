"""Acts on a running cluster, and measures the effect: faults, traffic, writes, backups and failovers.

Start with `traffic` and `faults`.
"""
