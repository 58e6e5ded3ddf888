"""Velero in a rebuild: `backups` has the saved objects and the keys, `restores` what a restore starts."""
