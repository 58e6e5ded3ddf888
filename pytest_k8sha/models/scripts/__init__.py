"""Finds the commands in the shell script of a container.

Start with `shell`.
"""
