"""Does the backup restore?

The checks of backups, with a file for each kind, and of the recovery objectives.
Start with ``test_scenarios.py`` for tests to copy, or with ``test_manifests.py``.
"""
