"""The script that decompresses and extracts a dump, and detects damage to those layers."""

from pytest_k8sha.disaster_recovery.backup.databases.dump_restore import read_script

EMPTY, DAMAGED, NO_PROGRAM, NO_SPACE = 95, 96, 97, 98
"""The exit codes of `UNPACK`. For `DAMAGED` and `NO_PROGRAM` it prints the program."""

UNPACK = read_script(__file__, "unpack.sh", NO_SPACE=NO_SPACE, DAMAGED=DAMAGED, NO_PROGRAM=NO_PROGRAM, EMPTY=EMPTY)
"""Replaces ``dump`` in the current directory with its content. The format is recognized by its first bytes, because
names mislead. tar accepts an archive that ends between two files, so its two final blocks of zeros are checked."""
