schedules:
  review:
    cron: "@yearly"
    task: {function: approve, manual: true}
