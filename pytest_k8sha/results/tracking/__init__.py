"""Decides whether a finding is new, still open or fixed. It is fixed only if its subject was evaluated again.

Start with `tracker`. Its callers differ only in where they keep the earlier findings: `compare` in a record,
`open_findings` in an output folder, and the nightly tool in its store.
"""
