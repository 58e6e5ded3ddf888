"""Finds out why the service of a drill is down, while the outage lasts.

Start with `diagnosis`.
"""
