"""The table of service by fault: when an experiment or a drill last proved that a workload survives each fault.

Start with `table`.
"""
