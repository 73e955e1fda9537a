// This module has no packages. It keeps node_modules out of `go list ./...`, and the SDKs
// for other languages out of the Go module's archive.
module reparto/sdk

go 1.27
