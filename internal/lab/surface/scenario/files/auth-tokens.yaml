# The token is abc.
principals:
  - name: shop
    tokens: [{hash: "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad", expires: 2200-01-01T00:00:00Z}]
    certificates: [shop.example]
    subjects: [{issuer: https://id.example, subject: shop}]
    submit: [sum]
    work: [sum]
    administer: true
    limits: {connections: 9, streams: 9, tasks_in_flight: 9, tasks_per_second: 9, burst: 9, queued_bytes: 9000}
issuers:
  - {issuer: https://id.example, audience: reparto, claim: sub, jwks_file: keys.json}
