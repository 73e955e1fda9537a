package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"reparto/internal/test/testkit"
)

// startProxy starts HAProxy with the shipped timeouts and health check, and sets the proxied
// address of each node. That address leads to another balancer only while the node is down, so
// a fault of any balancer hits a client.
func (m *matrix) startProxy() {
	t := m.t
	var haproxy string
	t.Run("availability is measured", func(t *testing.T) { haproxy = testkit.Program(t, "haproxy") })
	if haproxy == "" {
		return
	}
	shipped, err := os.ReadFile("../../../deploy/haproxy/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	// section returns the lines of a section of the shipped file, but none that needs root or
	// names a server.
	section := func(name string) []byte {
		lines := regexp.MustCompile(`(?m)^` + name + `\n((?: .*\n|\n)+)`).FindSubmatch(shipped)
		if lines == nil {
			t.Fatalf("deploy/haproxy/haproxy.cfg has no section %q", name)
		}
		return regexp.MustCompile(`(?m)^ +(log|option httplog|chroot|stats|user|group|server)\b.*\n`).ReplaceAll(lines[1], nil)
	}
	config := fmt.Appendf(nil, "global\n    maxconn 1000\n%s\ndefaults\n%s\n", section("global"), section("defaults"))
	for _, n := range m.nodes {
		n.proxied = testkit.FreePort(t)
		config = fmt.Appendf(config, "listen %s\n    bind %s proto h2\n%s    server %[1]s %[4]s\n", n.id, n.proxied, section("backend balancers"), n.address)
		for _, other := range m.nodes {
			if other != n {
				config = fmt.Appendf(config, "    server %s %s backup\n", other.id, other.address)
			}
		}
	}
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(path, config, 0o600); err != nil {
		t.Fatal(err)
	}
	testkit.Start(t, exec.Command(haproxy, "-db", "-f", path))
}
