"""``k8sha chart``: takes a release through an upgrade and a rollback, and judges what each step did.

Start with `lifecycle`.
"""
