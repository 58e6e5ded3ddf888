"""Checks of what a workload declares. They need only its manifest, so the linter runs them too.

`disruptions.updates` is a typical one: each check is declared directly above its rule.
"""
