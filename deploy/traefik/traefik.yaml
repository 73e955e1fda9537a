# Traefik in front of two balancers, for clients and workers. Tested with Traefik 3.7.
# docs/operate/proxies.md says how to use it. routes.yaml has the addresses of the balancers.
#
# Start the balancers with --shutdown-delay 5s, so that a restart fails no request.

entryPoints:
  clients:
    address: ":9090"
    transport: &streams
      respondingTimeouts:
        # It limits the whole life of a stream, also of one in use. The default is 60 s.
        readTimeout: 0
  workers1:
    address: ":9091"
    transport: *streams
  workers2:
    address: ":9092"
    transport: *streams

providers:
  file:
    filename: /etc/traefik/routes.yaml

global:
  checkNewVersion: false
  sendAnonymousUsage: false
