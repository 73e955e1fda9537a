functions:
  first:
    on-limit: keep-first
  debounced:
    key-debounce: 1m
    key-debounce-max: 1h
