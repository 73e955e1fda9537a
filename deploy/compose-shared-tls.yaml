# Adds TLS to compose-shared.yaml, for everything that clients and workers connect to: the proxy,
# the balancers and S3. PostgreSQL and RabbitMQ stay unencrypted, on the private network.
# It adds no login: before you publish the ports to other machines, give the balancers --auth.
# docs/start/installing.md says how to create the certificate, and has the command.

x-certificate: &certificate
  # ca.pem, balancer.pem and balancer.key, which the group 65532 must be able to read
  volumes:
    - ${CERTIFICATES:-/etc/reparto/tls}:/tls:ro
  group_add: ["65532"]

x-balancer: &balancer
  <<: *certificate
  environment:
    REPARTO_TLS_CERT: /tls/balancer.pem
    REPARTO_TLS_KEY: /tls/balancer.key
    REPARTO_HTTP_TLS: "true"
    REPARTO_BLOBS: s3://tasks/reparto?endpoint=https://s3.localhost:7070&path-style=1
    SSL_CERT_FILE: /tls/ca.pem # for S3
    REPARTO_TLS_CA: /tls/ca.pem # for the command line in this container

services:
  balancer-a: *balancer
  balancer-b: *balancer

  proxy:
    # HAProxy looks for the key under the name of the certificate, with ".key" added.
    volumes:
      - ${CERTIFICATES:-/etc/reparto/tls}/ca.pem:/tls/ca.pem:ro
      - ${CERTIFICATES:-/etc/reparto/tls}/balancer.pem:/tls/balancer.pem:ro
      - ${CERTIFICATES:-/etc/reparto/tls}/balancer.key:/tls/balancer.pem.key:ro
    group_add: ["65532"]
    environment:
      WITH_TLS: "true"

  s3:
    <<: *certificate
    environment:
      VGW_CERT: /tls/balancer.pem
      VGW_KEY: /tls/balancer.key

  worker:
    <<: *certificate
    environment:
      REPARTO_TLS_CA: /tls/ca.pem
