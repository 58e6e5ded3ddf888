"""Tries real connections between pods.

`reach` answers `can_reach`, and `probing` has the pods that connect.
"""
