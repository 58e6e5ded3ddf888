"""Lets a test send user traffic to its own service, and inject faults under it.

Start with `traffic` and `faults`.
"""
