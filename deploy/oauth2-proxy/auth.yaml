# The balancer's --auth for oauth2-proxy.cfg. Add the principals of your clients and workers.
principals:
  - name: operators
    groups: [ops, /ops]         # Keycloak sends the path of a group
    submit: ["*"]
    administer: true
  - name: approvers
    groups: [finance, /finance]
    answer: ["refund.*"]
issuers:
  - issuer: https://id.example.com
    audience: reparto-console   # the proxy's client_id
    claim: email                # names the person who acts
    jwks_url: https://id.example.com/keys   # jwks_uri in the issuer's /.well-known/openid-configuration
