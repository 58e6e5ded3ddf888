"""What a backup CronJob copies, and where it puts the copy, as far as its manifest shows that.

Start with `backup_job`, which combines `settings`, `connections` and `volumes`. `scripts` and `dump_scope` judge the
commands, and `last_success` compares them with those of the last successful Job.
"""
