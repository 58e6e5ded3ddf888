"""The index of a store: one hash chain that lists each night and each drill when it starts and when it ends.

A record shows that it is unchanged. Only the index shows that a record is missing, or was replaced as a whole.
Start with `entries`, which has the format.
"""
