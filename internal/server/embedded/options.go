package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"reparto/internal/host/heap"
	"reparto/internal/host/inmemory"
	"reparto/internal/host/listen"
	"reparto/internal/server"
	"reparto/internal/store/postgres"
)

// Options are those of the root package.
type Options struct {
	Store          string
	Name           string
	Memory         int
	Listen         string
	SkipMigrations bool
	Log            *slog.Logger
}

const (
	defaultMemory = 256 << 20
	leastMemory   = 64 << 20

	readConnections = 2
	// neededConnections adds one each for writes, the lease, mail, the link, the outbox, and changes of the tables.
	neededConnections = readConnections + 6

	// drainTimeout is short, because queued tasks wait meanwhile. The application's own workers have drained before,
	// and a task that runs at another replica continues there.
	drainTimeout = time.Second
	// streamWorkers is how many goroutines gRPC keeps for calls. The program's default would take megabytes.
	streamWorkers = 16
)

// complete checks the options and the database, and fills in the defaults.
func (o *Options) complete(ctx context.Context) error {
	o.Memory, o.Log = cmp.Or(o.Memory, defaultMemory), cmp.Or(o.Log, slog.Default())
	if err := o.check(); err != nil || !server.InPostgres(o.Store) {
		return err
	}
	found, err := postgres.LookForVacancy(ctx, o.Store)
	switch {
	case err != nil:
		return err
	case found.Connections < neededConnections:
		return fmt.Errorf("the database allows %d more connections, and each replica needs %d: raise max_connections "+
			"or the CONNECTION LIMIT of the role or database, or shrink your own pool",
			found.Connections, neededConnections)
	case o.SkipMigrations && !found.HasTables:
		return errors.New(`the database lacks the tables: run "reparto store migrate" and "reparto-outbox install", ` +
			"or start once without Options.SkipMigrations")
	}
	o.Name = cmp.Or(o.Name, unusedName(found.Balancers))
	return nil
}

func (o *Options) check() error {
	if server.CheckStore(o.Store) != nil { // its error would quote the password of "host=… password=…"
		return errors.New(`invalid Options.Store: give "postgres://USER@HOST/DATABASE", "file:DIRECTORY" or "memory:"`)
	}
	if o.Memory < leastMemory {
		return fmt.Errorf("invalid Options.Memory %d: give at least %d bytes, or 0", o.Memory, leastMemory)
	}
	if o.Listen == "" {
		return nil
	}
	if err := listen.Check(o.Listen); err != nil {
		return fmt.Errorf("invalid Options.Listen: %w", err)
	}
	host, _, _ := net.SplitHostPort(o.Listen) // empty after an error
	isLoopback := host == "localhost" || net.ParseIP(host).IsLoopback()
	if !isLoopback && !strings.HasPrefix(o.Listen, "unix:") {
		return fmt.Errorf("invalid Options.Listen %q: the port has no TLS and no login, "+
			"so give localhost:PORT or unix:PATH, and run reparto-balancer for other machines", o.Listen)
	}
	return nil
}

// unusedName returns the host's name, with the lowest number that tells it from the given ones.
func unusedName(used []string) string {
	host, _ := os.Hostname() // empty after an error
	host = cmp.Or(host, "replica")
	name := host
	for number := 2; slices.Contains(used, name); number++ {
		name = fmt.Sprint(host, "-", number)
	}
	return name
}

// server leaves out Heap and RPC.IntakeLimit, which would take the application's heap for the balancer's.
func (o *Options) server(port *inmemory.Port) server.Options {
	s := server.Options{
		Embedded: port, Address: o.Listen, Store: o.Store, DrainTimeout: drainTimeout, Log: o.Log,
		Cluster: server.Cluster{Node: o.Name, Connections: readConnections, KeepTables: o.SkipMigrations},
	}
	if server.InPostgres(o.Store) {
		s.Link.URL = server.StoreLink
	}
	limits := heap.Derive(o.Memory)
	s.Size(limits)
	s.Dispatch.Balance.MaxMemory, s.Dispatch.Balance.SharedFate = limits.Account, true
	s.RPC.Workers, s.API.Version = streamWorkers, version()
	return s
}

// version returns the version of this module that the application has required.
func version() string {
	module, _, _ := strings.Cut(reflect.TypeFor[Options]().PkgPath(), "/internal/server/")
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, m := range build.Deps {
			if m.Path == module && m.Replace == nil {
				return m.Version
			}
		}
	}
	return "embedded"
}
