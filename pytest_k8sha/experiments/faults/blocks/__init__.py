"""The faults that a test keeps in effect during a ``with`` block.

Start with `faults`.
"""
