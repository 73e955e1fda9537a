package server

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/internal/cli/commands"
	"reparto/internal/cli/doctor"
)

// command runs the real command line against a balancer of a site, and returns its output. The command line only dials
// real addresses, so it gets a port that relays to the balancer. Simulated time stands still while that port is open:
// the command must not wait for a timer.
func (b *linked) command(args ...string) string {
	b.t.Helper()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.t.Fatal(err)
	}
	var relays sync.WaitGroup
	relays.Go(func() {
		for {
			outside, err := port.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { b.relay(outside) })
		}
	})
	var out strings.Builder
	args = slices.Concat(args, []string{"--balancer", port.Addr().String()})
	code := commands.Run(b.t.Context(), args, strings.NewReader(""), &out, &out)
	port.Close()
	relays.Wait()
	if code != 0 {
		b.t.Fatalf("%v has ended with %d: %s", args, code, &out)
	}
	synctest.Wait()
	return out.String()
}

// relay passes a connection on to the balancer until it is closed.
func (b *linked) relay(outside net.Conn) {
	defer outside.Close()
	inside, err := b.host.Dial(b.t.Context(), siteAddress)
	if err != nil {
		b.t.Error(err)
		return
	}
	var answers sync.WaitGroup
	answers.Go(func() { _, _ = io.Copy(outside, inside) })
	_, _ = io.Copy(inside, outside)
	inside.Close()
	answers.Wait()
}

// doctorFinds examines a balancer of a site, and returns the findings of one check, or all for "".
func (b *linked) doctorFinds(check string) []doctor.Finding {
	b.t.Helper()
	report, err := doctor.Examine(b.t.Context(), doctor.Options{
		Target: siteAddress, Largest: -1,
		Connect: func(ctx context.Context, _, address string) (net.Conn, error) { return b.host.Dial(ctx, address) },
		Dial: func(more ...grpc.DialOption) (*grpc.ClientConn, error) {
			plain := grpc.WithTransportCredentials(insecure.NewCredentials())
			return grpc.NewClient("passthrough:///"+siteAddress, append(more, plain, grpc.WithContextDialer(b.host.Dial))...)
		},
	}, func(doctor.Finding) {})
	if err != nil || report.Failed() {
		b.t.Fatalf("doctor has failed: %v: %+v", err, report)
	}
	return slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool { return check != "" && f.Check != check })
}
