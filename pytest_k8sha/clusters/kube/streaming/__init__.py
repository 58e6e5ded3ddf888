"""The streaming subresources of a pod: exec and port forwarding.

Start with `execute`. `stream` opens the WebSocket.
"""
