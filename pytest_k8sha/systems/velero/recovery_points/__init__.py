"""What Velero's objects show about the data of one claim: its `copies`, their `locations`, and its `restores`.

Start with `evidence`, which compares them with what a Schedule should have saved.
"""
