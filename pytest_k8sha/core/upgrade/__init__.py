"""Opens what earlier releases stored. There is a module for each stored format.

A reader verifies the hash chain of a record first, and then upgrades each line. An upgrade returns a copy, so what was
hashed or signed never changes. It adds only what the stored data proves: a field that it cannot derive stays unknown.

Start with `records`. A finding without a cause code keeps its id, and `finding_texts` says which code continues it.
"""
