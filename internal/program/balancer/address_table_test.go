package balancer

import (
	"net"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/host/secure"
)

func TestAddressTable_OnlyGRPCHasTLS_MarksOnlyThatPort(t *testing.T) {
	port := func(number int) net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: number} }
	o := &settings{}
	o.TLS = &secure.Server{}
	got := o.addressTable(cli.Ports{GRPC: port(1), HTTP: port(2), LegacyClients: port(3)})
	if strings.Count(got, "(TLS)") != 1 || !strings.Contains(got, ":1 (TLS)") || !strings.Contains(got, "http://127.0.0.1:2/console/") {
		t.Errorf("got:\n%s", got)
	}
}
