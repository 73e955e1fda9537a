# The routes for traefik.yaml. Change the addresses 10.0.0.11 and 10.0.0.12.
#
# This file is for balancers that share their store (--store postgres://…). If yours
# have a store each, use routes.yaml. Install this file as /etc/traefik/routes.yaml.

http:
  routers:
    clients: {entryPoints: [clients], rule: "PathPrefix(`/`)", service: balancers}
    durable:
      entryPoints: [clients]
      rule: >-
        (PathPrefix(`/reparto.v1.TaskService/`) && !PathPrefix(`/reparto.v1.TaskService/Submit`)
        && !Path(`/reparto.v1.TaskService/StreamCall`))
        || PathPrefix(`/reparto.v1.ScheduleService/`) || Path(`/reparto.v1.PayloadService/PrepareDownload`)
      service: durable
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
        # Every balancer knows all enqueued tasks, so any may get a request.
        strategy: p2c
        servers:
          - url: h2c://10.0.0.11:9090
          - url: h2c://10.0.0.12:9090
        healthCheck: {mode: grpc, interval: 2s, timeout: 1s}
    # Calls that need a shared store avoid a balancer that can't reach it, unless none can.
    durable:
      failover:
        service: withStore
        fallback: balancers
    # The check needs the HTTP port of the balancers (--http 0.0.0.0:8080).
    withStore:
      loadBalancer:
        strategy: p2c
        servers:
          - url: h2c://10.0.0.11:9090
          - url: h2c://10.0.0.12:9090
        healthCheck: {scheme: http, port: 8080, path: /readyz, interval: 1s, timeout: 1s}
    balancer1:
      loadBalancer:
        servers:
          - url: h2c://10.0.0.11:9090
    balancer2:
      loadBalancer:
        servers:
          - url: h2c://10.0.0.12:9090
