"""Starts pytest for a command, and reads the outcome from its record.

Start with `request`, which says what to run, and `run`, which runs it.
"""
