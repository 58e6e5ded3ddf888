"""Applies what a run has to the findings of ``k8sha lint``: exceptions, problems, and an earlier result.

Start with `problems`.
"""
