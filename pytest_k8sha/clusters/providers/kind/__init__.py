"""The provider ``kind``: clusters whose nodes are containers of Docker, Podman or nerdctl.

Start with `provider`.
"""
