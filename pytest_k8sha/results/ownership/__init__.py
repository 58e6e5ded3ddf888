"""Attributes findings to teams, and reduces a report to what one team may see.

Start with `teams`.
"""
