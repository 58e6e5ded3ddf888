"""Which claims the backup tools of a cluster cover, judged without a restore plan.

Start with `survey`.
"""
