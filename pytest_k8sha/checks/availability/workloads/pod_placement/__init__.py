"""The rules for where replicas run, and where their replacements can run.

Start with `spread`. The model of the scheduler that these rules use is `models.scheduler`.
"""
