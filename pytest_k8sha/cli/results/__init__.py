"""The commands that read the record of a run, and act on its problems.

Start with `findings`. `recorded_run` finds and reads the record.
"""
