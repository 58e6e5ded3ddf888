"""What a backup CronJob copies, and where it puts the copy, as far as its manifest shows that.

Start with `backup_job`, which combines `settings`, `connections` and `volumes`. `scripts` and `data_flow` judge the
commands, and `inputs` compares them with those of the last successful Job.
"""
