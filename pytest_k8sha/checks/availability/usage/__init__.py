"""What is close to its limit. Each module yields the figures of one kind of limit, which `checks` judges."""
