package grpcservices

import (
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

func (b *balancer) offerRoute() {
	testkit.Register(b.ctx, b, b.conn, &pb.Register{
		Slots: 1, Functions: []string{"/routed.A/"}, Relays: true, Descriptors: setOf(fileOf("routed.proto", "routed")),
	})
}

func TestReflection_OfARoute_ShowsItToWhoMayCallAMethod(t *testing.T) {
	b := start(t, server.Options{})
	b.offerRoute()
	for principal, want := range map[string]bool{"root": true, "getter": true, "shop": false} {
		if listed, _ := b.reflect(b.as(principal), "v1", "routed.A"); listed != want {
			t.Errorf("for %s, it is listed: %v", principal, listed)
		}
	}
}

func TestHTTP_MethodOfARoute_IsRefusedWithTheCure(t *testing.T) {
	b := start(t, server.Options{})
	b.offerRoute()
	for _, kind := range []string{"application/proto", "application/connect+proto", "application/grpc-web+proto"} {
		resp, body := b.request("POST", "/routed.A/Get", "", "Content-Type", kind)
		if text := body + resp.Header.Get("Grpc-Message"); !strings.Contains(text, "call it by gRPC") {
			t.Errorf("%s: %s %q", kind, resp.Status, text)
		}
	}
}
