"""Creates, reads, restores and compares backups.

Start with `restore`, which every restore goes through, or with `plan`, the file that says what the checks restore.
"""
