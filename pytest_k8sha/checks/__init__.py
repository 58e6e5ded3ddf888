"""The bundled checks, each beside its rule, in a package for each of the four subjects.

Start with a test file in the top-level `suites/`, whose imports lead here.
"""
