"""Decides which tests run, and on which clusters.

Start with `parametrise`.
"""
