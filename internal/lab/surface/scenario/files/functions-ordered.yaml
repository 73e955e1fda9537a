functions:
  ordered:
    scope: cluster
    key-order: strict
    default-max-attempts: 5
    default-attempt-timeout: 1m
    default-retention: 1h
  debounced:
    key-debounce: 1m
