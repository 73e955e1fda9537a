# `buf generate` writes gen/ and nothing else does. The plugins are local and
# pinned in internal/tools/pinned/go.mod, so generating needs only the Go module proxy.
version: v2
clean: true
plugins:
  - local: ["go", "tool", "-modfile=internal/tools/pinned/go.mod", "protoc-gen-go"]
    out: gen
    opt: paths=source_relative
  - local: ["go", "tool", "-modfile=internal/tools/pinned/go.mod", "protoc-gen-go-grpc"]
    out: gen
    opt: paths=source_relative
  - local: ["go", "run", "-C", "internal/lab", "./tools/reasongen"]
    out: gen
