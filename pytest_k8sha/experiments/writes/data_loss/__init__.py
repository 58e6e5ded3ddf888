"""Measures lost writes, stale reads and split brain.

Start with `ledger`, which records each write. A `writer` sends the writes to one of the `stores`, and `loss` compares
the ledger with what the store holds afterwards.
"""
