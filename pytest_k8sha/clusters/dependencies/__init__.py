"""The dependency map: which workload or route calls which Service or outside address, and how that is known.

Start with `graph`.
"""
