"""Creates, reads, restores and compares backups."""
