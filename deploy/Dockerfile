# An image with Reparto's programs and no operating system. The programs run as an
# unprivileged user. To build and run it:
#
#   docker build -f deploy/Dockerfile -t reparto .
#   docker run --stop-timeout 45 -p 127.0.0.1:9090:9090 -e REPARTO_INSECURE=true -v reparto:/data reparto
#   docker run --stop-timeout 45 reparto worker --balancer balancer:9090 …
#
# The programs let running tasks finish for 30 s; Docker's default would kill them after 10 s.
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
COPY internal/store/file/swiss/go.mod internal/store/file/swiss/
RUN go mod download
COPY . .
ARG VERSION=
ARG COMMIT=
# The image has two programs. Their other names are hard links, so that each name can be copied out alone.
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false \
      -ldflags "-s -w -X reparto/internal/cli.version=${VERSION} -X reparto/internal/cli.commit=${COMMIT}" \
      -o /out/ ./cmd/reparto ./cmd/worker && \
    for name in adapter amqp balancer client outbox; do ln /out/reparto /out/$name; done && \
    for name in adapter amqp balancer outbox worker; do ln /out/$name /out/reparto-$name; done && \
    mkdir /data && chown 65532:65532 /data && \
    mkdir /empty && mkdir -m 1777 /empty/tmp

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /usr/local/bin/
COPY --from=build --chown=65532:65532 /data /data
# /tmp, for large payloads from a pipe. COPY keeps the mode only of a subdirectory.
COPY --from=build /empty/ /
ENV PATH=/usr/local/bin
USER 65532:65532
WORKDIR /data
# gRPC, text clients, text workers, HTTP
EXPOSE 9090 8888 8889 8080
# The check asks the balancer by a socket inside the container, so it needs no certificate, token or address.
ENV REPARTO_LOCAL_HEALTH=true
# A container with another program, such as a worker, is healthy for as long as that runs.
HEALTHCHECK --interval=10s --timeout=5s --start-period=5s CMD ["client", "health", "--local", "--balancer", "localhost:9090", "--if-process", "balancer"]
# The balancer starts only with TLS and a login, or with REPARTO_INSECURE=true: see docs/start/installing.md.
# REPARTO_STORE, or "store:" in the file of REPARTO_CONFIG, replaces the store in /data.
# In a worker's pod of the Helm chart, exactly this command starts a worker: see internal/program/balancer/image.go.
CMD ["balancer", "--grpc", "0.0.0.0:9090", "--http", "0.0.0.0:8080", "--default-store", "file:/data/store", "--legacy-clients", "", "--legacy-workers", ""]
