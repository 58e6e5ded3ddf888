"""``k8sha init``, and what commands read from the user's Git repository.

Start with `init`.
"""
