"""What the rules need to know about nodes: their roles, their lifecycle, and the nodes that an autoscaler can add.

Start with `node_roles`, or with `node_autoscalers` for new nodes.
"""
