# The token is abc.
principals:
  - name: operators
    tokens: ["sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"]
    groups: [ops, {issuer: https://id.example, group: support}]
    administer: true
issuers:
  - {issuer: https://id.example, audience: reparto, groups_claim: roles, jwks_file: keys.json}
