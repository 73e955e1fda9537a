# The balancer's --auth for oauth2-proxy.cfg. Add the principals of your clients and workers.
principals:
  - name: operators
    groups: [ops]
    submit: ["*"]
    administer: true
  - name: approvers
    groups: [finance]
    answer: ["refund.*"]
issuers:
  - issuer: https://id.example.com
    audience: reparto-console   # the proxy's client_id
    claim: email                # names the person who has answered
    jwks_url: https://id.example.com/keys
