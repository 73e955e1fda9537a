# The end users of two issuers. The token is abc.
principals:
  - name: operators
    tokens: ["sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"]
    administer: true
  - name: app
    subjects: [{issuer: https://id.example, any: true}]
    submit: [sum]
    repeat_successes: true
  - name: partners
    subjects: [{issuer: https://partner.example, any: true}]
    submit: [sum]
issuers:
  - {issuer: https://id.example, audience: reparto, jwks_file: keys.json}
  - {issuer: https://partner.example, audience: reparto, jwks_file: keys.json}
