# `make generate` writes the Go files of this directory.
version: v2
inputs:
  - directory: cmd/demo/greeter
plugins:
  - local: ["go", "tool", "-modfile=internal/tools/pinned/go.mod", "protoc-gen-go"]
    out: cmd/demo
    opt: Mgreeter.proto=./greeter
  - local: ["go", "tool", "-modfile=internal/tools/pinned/go.mod", "protoc-gen-go-grpc"]
    out: cmd/demo
    opt: Mgreeter.proto=./greeter
