package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/engine/dispatch"
	"reparto/internal/server"
)

// address is the value of a flag that says where the balancer listens.
type address struct {
	value  string
	chosen bool // by the user, so no other port may replace it
}

// String and the two below implement pflag.Value.
func (a *address) String() string { return a.value }
func (a *address) Type() string   { return "string" }
func (a *address) Set(s string) error {
	if tcp, err := net.ResolveTCPAddr("tcp", s); err != nil || !tcp.IP.IsLoopback() {
		return errors.New("want a loopback address such as localhost:9091, since the demo has no authentication")
	}
	*a = address{value: s, chosen: true}
	return nil
}

// orFree returns the address, or with free any port unless the user has chosen one.
func (a *address) orFree(free bool) string {
	if free && !a.chosen {
		return "localhost:0"
	}
	return a.value
}

type addresses struct{ grpc, http, textClients, textWorkers address }

func (a *addresses) addFlags(flags *pflag.FlagSet) {
	add := func(to *address, name, usual, what string) {
		to.value = usual
		flags.Var(to, name, "where to listen for "+what+": HOST:PORT")
		cli.NoVariable(flags, name) // the variable is meant for a real balancer
	}
	add(&a.grpc, "grpc", cli.DefaultBalancer, "gRPC")
	add(&a.http, "http", cli.DefaultHTTP, "HTTP and the console")
	add(&a.textClients, "legacy-clients", "localhost:8888", "text clients")
	add(&a.textWorkers, "legacy-workers", "localhost:8889", "text workers")
}

func (a *addresses) anyChosen() bool {
	return a.grpc.chosen || a.http.chosen || a.textClients.chosen || a.textWorkers.chosen
}

// listen opens the balancer's ports. Free ports replace the usual ones if free is true, or if
// one is in use.
func (a *addresses) listen(log *slog.Logger, notices io.Writer, free bool) (*server.Server, error) {
	const flags = "--grpc, --http, --legacy-clients or --legacy-workers"
	o := server.Options{Log: log, DrainTimeout: 5 * time.Second, Dispatch: dispatch.Options{Log: log}}
	o.Dispatch.ClaimWindow = time.Second // nobody wants to watch a job wait 20 s for the worker that the demo kills
	o.Address, o.HTTP.Address = a.grpc.orFree(free), a.http.orFree(free)
	o.Legacy.ClientAddress, o.Legacy.WorkerAddress = a.textClients.orFree(free), a.textWorkers.orFree(free)
	s, err := server.Listen(o)
	cause, network := errors.AsType[*net.OpError](err)
	if !network {
		return s, err
	}
	if free {
		return nil, fmt.Errorf("%w: stop the program that has this port, or choose another with %s", cause, flags)
	}
	if s, err = a.listen(log, notices, true); err == nil {
		_, _ = fmt.Fprintf(notices, "The demo takes free ports (%v).\nUse the addresses below, or choose them with %s.\n\n", cause, flags)
	}
	return s, err
}
