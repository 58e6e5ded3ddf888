"""``k8sha chaos lint``: the offline linter for experiment files. Chaos engines add their rules to it.

Start with `linter`.
"""
