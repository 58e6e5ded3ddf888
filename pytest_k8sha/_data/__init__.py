"""In a wheel, this folder has the suites, fixtures and templates that are at the top of a checkout.

It is a package so that pytest imports the suites under names that no test file of a project has.
"""
