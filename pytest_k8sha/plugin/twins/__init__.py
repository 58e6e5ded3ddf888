"""Which bundled checks run on a twin, and what their findings say about its source.

Start with `allowed_checks`.
"""
