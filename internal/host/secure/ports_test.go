package secure

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

func port(address, ip string, tls bool) Port {
	return Port{TLS: tls, Remedy: "--tls-cert"}.WithAddress("gRPC", "--grpc", address, &net.TCPAddr{IP: net.ParseIP(ip), Port: 9})
}

func TestCheckPorts_WithoutTLS_AllowsOnlyLoopback(t *testing.T) {
	for _, c := range []struct {
		address, ip string
		loopback    bool
	}{
		{"localhost:9", "127.0.0.1", true}, {"127.0.0.1:9", "127.0.0.1", true}, {"127.1.2.3:9", "127.1.2.3", true}, {"[::1]:9", "::1", true},
		{"[::ffff:127.0.0.1]:9", "::ffff:127.0.0.1", true},
		{"0.0.0.0:9", "0.0.0.0", false}, {"[::]:9", "::", false}, {":9", "::", false}, {"10.0.0.7:9", "10.0.0.7", false},
		{"192.168.1.2:9", "192.168.1.2", false}, {"[fe80::1]:9", "fe80::1", false}, {"host.example:9", "203.0.113.5", false},
	} {
		for _, tls := range []bool{false, true} {
			for _, insecure := range []bool{false, true} {
				var log testkit.Output
				err := CheckPorts([]Port{port(c.address, c.ip, tls)}, insecure, log.Logger(slog.LevelInfo))
				bad := !c.loopback && !tls
				if (err != nil) != (bad && !insecure) {
					t.Errorf("%s, TLS %v, --insecure %v: %v", c.address, tls, insecure, err)
				}
				if err != nil && (!strings.Contains(err.Error(), "--grpc "+c.address+" (gRPC") || !strings.Contains(err.Error(), "--tls-cert") || !strings.Contains(err.Error(), "--insecure")) {
					t.Errorf("%s: %v", c.address, err)
				}
				if warned := strings.Contains(log.String(), "level=WARN") && strings.Contains(log.String(), c.address); warned != (bad && insecure) {
					t.Errorf("%s, TLS %v, --insecure %v: log\n%s", c.address, tls, insecure, &log)
				}
			}
		}
	}
}

func TestCheckPorts_SeveralOpenPorts_NamesEach(t *testing.T) {
	off := port("", "127.0.0.1", false)
	off.Addr = nil
	err := CheckPorts([]Port{port("0.0.0.0:1", "::", false), off, port("here.example:2", "10.1.1.1", false), port("localhost:3", "127.0.0.1", false)}, false, nil)
	if err == nil || !strings.Contains(err.Error(), "0.0.0.0:1") || !strings.Contains(err.Error(), "here.example:2 (gRPC, which is 10.1.1.1:9)") || strings.Contains(err.Error(), "localhost:3") || strings.Count(err.Error(), "--tls-cert") != 1 {
		t.Errorf("got %v", err)
	}
}
