"""The code behind the fixtures of `plugin.fixtures`, and the side of pytest for what `pytest_k8sha.api` needs.

Start with `running_test`.
"""
