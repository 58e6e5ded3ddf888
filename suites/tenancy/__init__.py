"""Do tenants stay apart?

Each package has the checks of one kind of isolation.
Start with ``test_scenarios.py`` for tests to copy, or with ``rbac/``.
"""
