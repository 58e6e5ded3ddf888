"""What a test calls: `Cluster`, `Fleet` and `Chaos`. Each method leads to its code in `experiments` or `models`.

Start with `cluster`. Nothing here imports pytest.
"""
