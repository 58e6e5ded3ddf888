"""The dependency map in reports: its drawing, its export, and the sentences about what depends on a workload.

Start with `drawing`.
"""
