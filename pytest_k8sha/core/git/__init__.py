"""Reads the files of a Git repository at other revisions.

Start with `git_history`.
"""
