"""``k8sha chart``: takes a release through an upgrade and a rollback, and judges what each step did.

`planning` resolves both versions and their values, `lifecycle` runs the steps through `systems.helm.releases`, and
`checks` judges their `history`. Start with `lifecycle`.
"""
