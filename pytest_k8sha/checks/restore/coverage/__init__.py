"""Which claims the backup tools of a cluster cover, judged without a restore plan.

Start with `checks`, then `survey`. `stores` and `survival` judge where the backups are,
`changes` whether they are outdated, and `recovery_points` has the rows for the record.
"""
