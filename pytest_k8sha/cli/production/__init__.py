"""The commands that watch production clusters, and that set up the nightly run.

Start with `nightly`.
"""
