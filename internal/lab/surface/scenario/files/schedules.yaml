schedules:
  full:
    cron: 30 2 * * *
    time_zone: America/New_York
    start_time: 2100-01-01T00:00:00Z
    end_time: 2101-01-01T00:00:00Z
    jitter: 30s
    overlap: queue-one
    catch_up: all
    catch_up_window: 1h
    note: every key
    pause_after_failures: 3
    task:
      function: cleanup
      payload: old sessions
      metadata: {source: feed}
      key: k
      priority: 2
      max_attempts: 2
      backoff: {initial: 1s, multiplier: 2, maximum: 9s, jitter: 0.5}
      attempt_timeout: 1m
      time_to_live: 6h
      retention: 1h
      on_finish: {function: echo, metadata: {a: b}}
  interval:
    every: 24h
    offset: 1h
    paused: true
    task: {function: poll}
