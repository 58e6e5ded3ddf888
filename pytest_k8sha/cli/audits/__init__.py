"""The commands for continuity plans and signed evidence.

Start with `evidence`.
"""
