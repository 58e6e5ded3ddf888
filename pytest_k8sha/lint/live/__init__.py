"""Applies the linter's rules to the objects of a cluster, for TEN-CFG-001, AVL-CFG-002 and RST-CFG-001.

Start with `objects`. A rule belongs here if its mistake can exist in a running cluster, and no other check reports it.
"""
