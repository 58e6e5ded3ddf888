"""Turns the fixes of problems into commands, YAML and scripts.

Start with `fix_plan`.
"""
