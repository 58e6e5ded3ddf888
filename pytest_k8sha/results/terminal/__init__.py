"""Lays out a run for the terminal.

Start with `overview`, which puts the parts together, and `screen`, which fits them into the rows.
"""
