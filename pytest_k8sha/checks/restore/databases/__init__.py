"""Restores database dumps into scratch servers, and compares them with their source.

Start with `dump_restore`.
"""
