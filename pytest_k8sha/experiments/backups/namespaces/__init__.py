"""The backup and restore of one namespace in a user's test.

Read `backup` and `restore` first. They hold what is the same for every `method`, such as the `built_in_copy`.
"""
