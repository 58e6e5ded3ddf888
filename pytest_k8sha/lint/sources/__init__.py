"""Reads the linter's input: files, charts and kustomizations, with the position of each field.

Start with `files`. `unrendered` finds charts and kustomizations, and `roots` renders them.
"""
