"""Writes the record of a run, from which all reports are generated.

Start with `results`.
"""
