package rabbit

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"reparto/internal/test/testkit/servers"
)

func inspect(t *testing.T, location, cluster string) *Inspection {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	i, err := Inspect(ctx, location, cluster)
	if err != nil {
		t.Fatal(err)
	}
	return i
}

func TestInspect_WorkingServer_DisturbsNoBalancer(t *testing.T) {
	url := servers.SharedRabbitMQ(t).URL("")
	x := open(t, url, "inspect")
	expectUp(t, x)
	if i := inspect(t, url, "inspect"); i.Product != "RabbitMQ" || i.Version == "" || i.Err != nil || i.Alarm != "" || i.Delivery <= 0 {
		t.Errorf("got %+v", i)
	}
	expectPass(t, x, x, "first")
}

func TestInspect_ServerIsSilent_EndsWithItsContext(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	time.AfterFunc(50*time.Millisecond, cancel)
	_, err = Inspect(ctx, "amqp://user:secret@"+l.Addr().String(), "silent")
	if err == nil || !strings.Contains(err.Error(), "no answer") || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v", err)
	}
}

// expectRefused checks that Inspect reports a reason, at the login or after it.
func expectRefused(t *testing.T, location, reason string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	i, err := Inspect(ctx, location, t.Name())
	if err == nil {
		err = i.Err
	}
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("Inspect reports %v, want the reason %q", err, reason)
	}
}
