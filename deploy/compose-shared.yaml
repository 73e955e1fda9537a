# HAProxy, two balancers and two workers, PostgreSQL, RabbitMQ and S3, for trying out
# docs/operate/cluster.md, docs/operate/link.md and docs/guides/payloads.md:
#
#   docker compose -f deploy/compose-shared.yaml up --build --detach
#   docker compose -f deploy/compose-shared.yaml exec balancer-a client nodes
#
# Clients know only the proxy, at localhost:9090. That port takes gRPC, and also the HTTP of web
# pages, phones and curl. Each worker serves both balancers. The balancers share their durable
# tasks through PostgreSQL, and free slots through RabbitMQ. To run without RabbitMQ, remove it,
# its entry in depends_on, and REPARTO_LINK.
#
# Payloads and results above 256 KiB go directly to S3 and from there, at s3.localhost:7070.
# If a client on this machine can't find that host, add "127.0.0.1 s3.localhost" to /etc/hosts.
#
# There is no TLS and no login (--insecure). Only this machine and the network that this file
# defines reach the ports. compose-shared-tls.yaml adds TLS.
#
# To deploy a new image, replace one service at a time: see docs/operate/deploys.md.
name: reparto-shared

x-balancer: &balancer
  image: reparto
  environment:
    PGPASSWORD: reparto
    REPARTO_SHUTDOWN_DELAY: 5s # the proxy needs up to 3 s to notice that a balancer stops
    REPARTO_OUTBOX: "true" # relays the tasks of transactions in this database; see docs/guides/transactions.md
    REPARTO_LINK: amqp://reparto:reparto@rabbitmq/
    REPARTO_BLOBS: s3://tasks/reparto?endpoint=http://s3:7070&public-endpoint=http://s3.localhost:7070&path-style=1
    AWS_ACCESS_KEY_ID: reparto
    AWS_SECRET_ACCESS_KEY: reparto-secret
    REPARTO_HTTP_ORIGIN: ${REPARTO_HTTP_ORIGIN:-} # of your web page; see docs/guides/http.md#in-a-web-browser
  # Compose stops a service before those that it depends on.
  depends_on:
    postgres:
      condition: service_healthy
    rabbitmq:
      condition: service_started
    s3:
      condition: service_started
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 55s
  # A balancer exits with code 4 if others have adopted its tasks. It must start again.
  restart: always

services:
  postgres:
    image: postgres:15
    environment:
      POSTGRES_USER: reparto
      POSTGRES_PASSWORD: reparto
    volumes:
      - database:/var/lib/postgresql/data
    healthcheck:
      test: [CMD, pg_isready, --username, reparto, --host, localhost]
      interval: 2s
      timeout: 5s
      retries: 30
    stop_signal: SIGINT # ends open connections
    restart: always

  # The balancers start without it, and connect as soon as it answers.
  # The link stores nothing here. Give it no hostname: each new container then is a new node, which
  # ignores the files of the last one. RabbitMQ can't read the files of a much older version.
  rabbitmq:
    image: rabbitmq:4.3
    environment:
      RABBITMQ_DEFAULT_USER: reparto
      RABBITMQ_DEFAULT_PASS: reparto
    restart: always

  # Any S3 server will do. This one keeps each bucket in a directory of /data.
  s3:
    image: versity/versitygw:v1.8.0
    command: [--port, ":7070", posix, --sidecar, /metadata, /data]
    environment:
      ROOT_ACCESS_KEY: reparto
      ROOT_SECRET_KEY: reparto-secret
    ports:
      - "127.0.0.1:7070:7070"
    networks:
      default:
        aliases: [s3.localhost]
    volumes:
      - payloads:/data/tasks
      - payloads-metadata:/metadata
    restart: always

  proxy:
    image: haproxy:2.6
    ports:
      - "127.0.0.1:9090:9090"
    configs:
      - source: haproxy
        target: /usr/local/etc/haproxy/haproxy.cfg
    depends_on: [balancer-a, balancer-b]
    restart: always

  balancer-a:
    <<: *balancer
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command: [balancer, --node, balancer-a, --store, "postgres://reparto@postgres/reparto?sslmode=disable", --grpc, "0.0.0.0:9090", --http, "0.0.0.0:8080", --insecure, --legacy-clients, "", --legacy-workers, ""]
    ports:
      - "127.0.0.1:8080:8080"

  balancer-b:
    <<: *balancer
    command: [balancer, --node, balancer-b, --store, "postgres://reparto@postgres/reparto?sslmode=disable", --grpc, "0.0.0.0:9090", --http, "0.0.0.0:8080", --insecure, --legacy-clients, "", --legacy-workers, ""]
    ports:
      - "127.0.0.1:8180:8080"

  worker:
    image: reparto
    # The built-in functions hold a payload in memory. Without --max-payload, they take 3 MiB.
    command: [worker, --balancer, "balancer-a:9090", --balancer, "balancer-b:9090", --insecure, --max-payload, 100MiB]
    depends_on: [balancer-a, balancer-b]
    healthcheck:
      disable: true
    deploy:
      replicas: 2
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 45s
    restart: always

configs:
  # deploy/haproxy/haproxy.cfg explains these settings, and has those for other machines.
  haproxy:
    content: |
      global
          log stdout format raw local0 notice
          tune.h2.max-concurrent-streams 1000
          tune.bufsize 32768
      defaults
          log global
          mode http
          option http-no-delay
          option abortonclose
          timeout connect 2s
          timeout client 1h
          timeout server 1h
          timeout http-keep-alive 1h
          timeout http-request 10s
          retries 2
          retry-on conn-failure
          option redispatch 1
          default-server check port 8080 inter 1s fall 2 rise 2 resolvers docker resolve-prefer ipv4 init-addr libc,none
          .if defined(WITH_TLS)
          default-server ssl check-ssl check-alpn http/1.1 verify required ca-file /tls/ca.pem verifyhost localhost
          .endif
      resolvers docker
          parse-resolv-conf
      frontend reparto
          .if defined(WITH_TLS)
          bind :9090 tcp-ut 30s ssl crt /tls/balancer.pem alpn http/1.1,h2 # gRPC offers only h2
          .else
          bind :9090 tcp-ut 30s # HAProxy recognizes HTTP/2 by its first bytes
          .endif
          # All but gRPC goes to the HTTP ports: JSON, Connect, gRPC-Web and the console.
          acl grpc req.hdr(content-type) -m str application/grpc
          acl grpc req.hdr(content-type) -m beg application/grpc+ application/grpc;
          acl needs_store path_beg /reparto.v1.TaskService/ /reparto.v1.ScheduleService/ /reparto.v1.PayloadService/PrepareDownload
          acl submits path_beg /reparto.v1.TaskService/Submit /reparto.v1.TaskService/StreamCall
          acl streams path_end /SubmitStream /StreamCall /EnqueueStream /WatchTasks /ReadOutput
          # For the console's sign-in, and with --http-proxies for the HTTP servers of workers.
          http-request add-header X-Forwarded-For %[src] if !grpc
          http-request set-header X-Forwarded-Proto https if { ssl_fc }
          http-request return status 505 content-type text/plain string "use HTTP/1.1 for /http/" if !grpc { path_beg /http/ } { fc_http_major 2 }
          use_backend relay if !grpc
          use_backend relay_methods unless { path_beg /reparto. /grpc. }
          use_backend durable_streams if streams needs_store !submits { nbsrv(durable) gt 0 }
          use_backend streams if streams
          use_backend durable if needs_store !submits { nbsrv(durable) gt 0 }
          default_backend balancers
      backend balancers
          balance leastconn
          # A balancer that stops gets no new calls. One whose database is away still does.
          option httpchk GET /readyz
          http-check expect ! rstring ^draining
          server balancer-a balancer-a:9090 proto h2 alpn h2 check-proto h1
          server balancer-b balancer-b:9090 proto h2 alpn h2 check-proto h1
      backend durable
          balance leastconn
          # Only balancers that reach the database.
          option httpchk GET /readyz
          server balancer-a balancer-a:9090 proto h2 alpn h2 check-proto h1
          server balancer-b balancer-b:9090 proto h2 alpn h2 check-proto h1
      backend streams
          balance leastconn
          server balancer-a balancer-a:9090 proto h2 alpn h2 max-reuse 0 no-check track balancers/balancer-a
          server balancer-b balancer-b:9090 proto h2 alpn h2 max-reuse 0 no-check track balancers/balancer-b
      backend durable_streams
          balance leastconn
          server balancer-a balancer-a:9090 proto h2 alpn h2 max-reuse 0 no-check track durable/balancer-a
          server balancer-b balancer-b:9090 proto h2 alpn h2 max-reuse 0 no-check track durable/balancer-b
      backend relay
          option http-server-close
          server self 127.0.0.1:8079 no-check no-ssl
      frontend relayed
          bind 127.0.0.1:8079
          use_backend web_durable if { nbsrv(web_durable) gt 0 }
          default_backend web
      backend relay_methods
          option http-server-close
          acl is_status res.hdr(grpc-status) -m found
          http-response set-var(txn.status) res.fhdr(grpc-status)
          http-response set-var(txn.message) res.fhdr(grpc-message)
          http-response set-var(txn.details) res.fhdr(grpc-status-details-bin)
          http-response return status 200 hdr grpc-status %[var(txn.status)] hdr grpc-message %[var(txn.message)] hdr grpc-status-details-bin %[var(txn.details)] if is_status { res.hdr(transfer-encoding) -m found }
          http-after-response set-header content-type application/grpc if is_status
          http-after-response del-header content-length
          server self 127.0.0.1:8078 no-check no-ssl
      frontend relayed_methods
          bind 127.0.0.1:8078
          http-response set-header content-length 0 if { res.hdr(grpc-status) -m found }
          default_backend methods
      backend methods
          balance leastconn
          http-reuse always
          server balancer-a balancer-a:9090 proto h2 alpn h2 no-check track balancers/balancer-a
          server balancer-b balancer-b:9090 proto h2 alpn h2 no-check track balancers/balancer-b
      backend web
          balance leastconn
          http-reuse always
          option httpchk GET /readyz
          http-check expect ! rstring ^draining
          server balancer-a balancer-a:8080
          server balancer-b balancer-b:8080
      backend web_durable
          balance leastconn
          http-reuse always
          option httpchk GET /readyz
          server balancer-a balancer-a:8080
          server balancer-b balancer-b:8080

volumes:
  database:
  payloads:
  payloads-metadata:
