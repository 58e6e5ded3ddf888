"""Lists the objects of a whole cluster once, and keeps them in little memory.

Start with `list_cache`.
"""
