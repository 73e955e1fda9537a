# The token is abc.
principals:
  - name: support
    tokens: ["sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"]
    schedule: ["*"]
    monitor: true
    observe: true
    payloads: true
    limits: {blob_bytes: 9000}
  - name: app
    subjects: [{issuer: https://id.example, any: true}]
    submit: [sum]
    per_subject: {tasks_in_flight: 9}
issuers:
  - {issuer: https://id.example, audience: reparto, jwks_file: keys.json}
