"""What a run did not check, and what it would need to do so.

Start with `gaps`.
"""
