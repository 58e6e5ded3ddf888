"""Lists the objects of a whole cluster once, and keeps only the fields that checks need.

Start with `list_cache`.
"""
