"""Applies the linter's rules to the objects of a cluster.

`verdicts` judges one object for the check of a system. `objects` serves TEN-CFG-001, AVL-CFG-002 and RST-CFG-001: a
rule belongs there if its mistake can exist in a running cluster, and no other check reports it.
"""
