"""Undoes the faults of a run and deletes its objects, at teardown or from the journal of a killed run.

Start with `recover`. `undo` journals faults, and `sweep` deletes objects.
"""
