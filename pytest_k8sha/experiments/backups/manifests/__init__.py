"""Manifest backups: every object of a cluster in files, compared and restored object by object.

Start with `backup`, then `restore`, which uses `apply`.
"""
