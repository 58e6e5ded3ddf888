"""Does the service stay up?

Each package has the checks of one subject. The files here describe the cluster without a fault.
Start with ``test_scenarios.py`` for tests to copy, or with ``workloads/``.
"""
