RecurringJob.longhorn.io:
  schedules:
  - {at: spec.cron, severity: error, effect: Longhorn refuses the job}
