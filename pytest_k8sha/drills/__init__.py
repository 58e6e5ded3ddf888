"""Reads, validates, runs, records and recovers drills (``*.drill.yaml``).

Start with `spec`, the model of the file, then `runner`.
"""
