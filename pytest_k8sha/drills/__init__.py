"""Drills: ``*.drill.yaml`` read, checked, run, recorded and recovered."""
