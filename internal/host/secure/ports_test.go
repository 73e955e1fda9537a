package secure

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

func port(address, ip string, tls, login bool) Port {
	return Port{TLS: Protection{tls, "--tls-cert"}, Login: Protection{login, "--auth"}}.WithAddress("gRPC", "--grpc", address, &net.TCPAddr{IP: net.ParseIP(ip), Port: 9})
}

func TestCheckPorts_WithoutTLSOrLogin_AllowsOnlyLoopback(t *testing.T) {
	for _, c := range []struct {
		address, ip string
		loopback    bool
	}{
		{"localhost:9", "127.0.0.1", true}, {"127.0.0.1:9", "127.0.0.1", true}, {"127.1.2.3:9", "127.1.2.3", true}, {"[::1]:9", "::1", true},
		{"[::ffff:127.0.0.1]:9", "::ffff:127.0.0.1", true},
		{"0.0.0.0:9", "0.0.0.0", false}, {"[::]:9", "::", false}, {":9", "::", false}, {"10.0.0.7:9", "10.0.0.7", false},
		{"192.168.1.2:9", "192.168.1.2", false}, {"[fe80::1]:9", "fe80::1", false}, {"host.example:9", "203.0.113.5", false},
	} {
		for _, has := range []struct{ tls, login bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
			ports := []Port{port(c.address, c.ip, has.tls, has.login)}
			plain, open := !c.loopback && !has.tls, !c.loopback && !has.login
			refusal := fmt.Sprint(CheckPorts(ports, false, nil))
			var log testkit.Output
			if err := CheckPorts(ports, true, log.Logger(slog.LevelWarn)); err != nil {
				t.Errorf("%s, %+v, --insecure: %v", c.address, has, err)
			}
			for _, want := range []struct {
				in, part string
				there    bool
			}{
				{refusal, "--grpc " + c.address + " (gRPC", plain || open}, {refusal, "--insecure", plain || open},
				{refusal, "--tls-cert", plain}, {refusal, "--auth", open},
				{log.String(), c.address, plain || open},
				{log.String(), "without TLS", plain}, {log.String(), "without a login", open},
			} {
				if strings.Contains(want.in, want.part) != want.there {
					t.Errorf("%s, %+v: want %q %v in %q", c.address, has, want.part, want.there, want.in)
				}
			}
		}
	}
}

func TestCheckPorts_SeveralOpenPorts_NamesEach(t *testing.T) {
	off := port("", "127.0.0.1", false, true)
	off.Addr = nil
	err := CheckPorts([]Port{port("0.0.0.0:1", "::", false, true), off, port("here.example:2", "10.1.1.1", false, true), port("localhost:3", "127.0.0.1", false, true)}, false, nil)
	if err == nil || !strings.Contains(err.Error(), "0.0.0.0:1") || !strings.Contains(err.Error(), "here.example:2 (gRPC, which is 10.1.1.1:9)") || strings.Contains(err.Error(), "localhost:3") || strings.Count(err.Error(), "--tls-cert") != 1 {
		t.Errorf("got %v", err)
	}
}
