"""The files of a volume, before a backup and after its restore."""
