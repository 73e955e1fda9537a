# The routes for traefik.yaml. Change the addresses 10.0.0.11 and 10.0.0.12.
#
# This file is for balancers with a store each. If yours share their store
# (--store postgres://…), use routes-shared.yaml.

http:
  routers:
    clients: {entryPoints: [clients], rule: "PathPrefix(`/`)", service: balancers}
    # Each balancer has its own port for workers.
    workers1: {entryPoints: [workers1], rule: "PathPrefix(`/`)", service: balancer1}
    workers2: {entryPoints: [workers2], rule: "PathPrefix(`/`)", service: balancer2}
    # The workers' streams, on each port. Their longer rule has priority.
    work: {entryPoints: [clients], rule: &work "Path(`/reparto.v1.WorkerService/Work`)", service: balancers, middlewares: [keepalive]}
    work1: {entryPoints: [workers1], rule: *work, service: balancer1, middlewares: [keepalive]}
    work2: {entryPoints: [workers2], rule: *work, service: balancer2, middlewares: [keepalive]}

  middlewares:
    # Traefik's TCP probes reveal the death of a worker that sends no heartbeats. This header
    # makes the balancer leave such a connection idle for them.
    keepalive:
      headers: {customRequestHeaders: {Reparto-Proxy-Keepalive: tcp}}

  services:
    balancers:
      loadBalancer:
        # All calls from one address go to the same balancer, because only that balancer
        # knows the tasks enqueued there.
        strategy: hrw
        servers:
          - url: h2c://10.0.0.11:9090
          - url: h2c://10.0.0.12:9090
        healthCheck: {mode: grpc, interval: 2s, timeout: 1s}
    balancer1:
      loadBalancer:
        servers:
          - url: h2c://10.0.0.11:9090
    balancer2:
      loadBalancer:
        servers:
          - url: h2c://10.0.0.12:9090
