"""The files of a volume, before a backup and after its restore.

Start with `file_digests`.
"""
