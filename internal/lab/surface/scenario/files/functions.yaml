functions:
  resize:
    max-running: 9
    rate: 9/s
    burst: 9
    key-max-running: 3
    key-rate: 3/s
    key-burst: 3
    key-weight: {"paid-*": 5}
    on-limit: keep-latest
    admit: would-meet-deadline
