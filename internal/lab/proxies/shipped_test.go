package proxies

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// stores says which of a proxy's two configurations fits the balancers.
type stores int

const (
	storeEach stores = iota
	sharedStore
)

// configurations has the files in deploy/ for each proxy.
var configurations = map[string]map[stores]string{
	"haproxy": {storeEach: "haproxy.cfg", sharedStore: "haproxy-shared.cfg"},
	"nginx":   {storeEach: "nginx.conf", sharedStore: "nginx-shared.conf"},
	"caddy":   {storeEach: "Caddyfile", sharedStore: "Caddyfile-shared"},
	"traefik": {storeEach: "routes.yaml", sharedStore: "routes-shared.yaml"},
}

func shipped(t *testing.T, program string, s stores) string {
	t.Helper()
	return deployed(t, program, configurations[program][s])
}

func deployed(t *testing.T, program, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "deploy", program, file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// settingsOf returns the lines of a configuration without its comments. The lines for TLS count as settings.
func settingsOf(text string) (settings []string) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		isComment := strings.HasPrefix(line, "#") && !strings.HasPrefix(line, "#tls")
		if line != "" && !isComment {
			settings = append(settings, line)
		}
	}
	return settings
}

// Most tests use the file for a store each. What they show holds for the other file only while it has those settings.
func TestConfigurations_ForASharedStore_HaveTheOtherFilesSettings(t *testing.T) {
	byAddress := []string{
		"balance source", "hash-type consistent", "hash $remote_addr consistent;", "lb_policy ip_hash", "strategy: hrw",
	}
	for program, files := range configurations {
		rest := settingsOf(shipped(t, program, sharedStore))
		for _, setting := range byAddress {
			if slices.Contains(rest, setting) {
				t.Errorf("%s chooses the balancer by the client's address: %s", files[sharedStore], setting)
			}
		}
		for _, setting := range settingsOf(shipped(t, program, storeEach)) {
			if slices.Contains(byAddress, setting) {
				continue
			}
			at := slices.Index(rest, setting)
			if at < 0 {
				t.Errorf("%s lacks %q where %s has it", files[sharedStore], setting, files[storeEach])
				break
			}
			rest = rest[at+1:]
		}
	}
}
