"""The bundled suites, as pytest collects them.

A test file imports the checks of one subject, and gives each a name: ``test_name = include(module.check)``. Follow the
import to read a check. For tests that you can copy, start with ``test_scenarios.py`` of a suite.
"""
