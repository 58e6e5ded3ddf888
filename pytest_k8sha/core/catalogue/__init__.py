"""How a check is declared, and the index of all installed checks.

Start with `declaration`, which has ``@check``.
"""
