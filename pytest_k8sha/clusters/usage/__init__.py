"""What the pods, nodes and volumes of a cluster use, as opposed to what they request.

Start with `reader`.
"""
