"""The one restore that tests, checks, drills and `k8sha restore` use.

Read `driver` first. It prepares the `destination`, sets up the `safeguards`, and has a `method` create the objects.
"""
