# Values for background jobs: retry for about 8 hours, and keep failures for a week.
balancer:
  flags: {max-attempts: 20, backoff: 1s, max-backoff: 1h, failed-retention: 7d}
