"""Creates, reads, restores and compares backups.

Start with `plan`, the file that says what to restore.
"""
