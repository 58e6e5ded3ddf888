"""Reads a Git repository: its folders, and its files at other revisions.

Start with `git_history`.
"""
