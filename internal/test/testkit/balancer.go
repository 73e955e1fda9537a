package testkit

import (
	"os/exec"
	"slices"
	"testing"
)

// StartBalancer runs the balancer's program at a path until the test ends, and returns it with
// the address of its gRPC port. Unless args have these flags, the ports for gRPC and HTTP are free
// ones, the store is in memory, and the text ports are off.
func StartBalancer(t testing.TB, path string, args ...string) (p *Process, address string) {
	t.Helper()
	var all []string
	for _, flag := range [][]string{{"--grpc", "127.0.0.1:0"}, {"--http", "127.0.0.1:0"}, {"--store", "memory:"}, {"--legacy-clients", ""}, {"--legacy-workers", ""}} {
		if !slices.Contains(args, flag[0]) {
			all = append(all, flag...)
		}
	}
	p = Start(t, exec.Command(path, append(all, args...)...))
	return p, p.WaitLine(`listening for gRPC.*address=(\S+)`)[1]
}
