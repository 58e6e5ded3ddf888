"""The code behind the fixtures of `plugin.fixtures`, and behind the methods of `Cluster` that need the running test.

Start with `running_test`.
"""
