"""Runs drills under pytest, and pytest inside a drill."""
