package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/text/redact"
)

// ErrStore means that the store cannot be opened, although its name is valid.
var ErrStore = errors.New("the store can't be opened")

// firstWorkerWait limits dispatch.Options.WorkerWait if the store is new. Then the start may
// be the first one, after which no worker reconnects; it covers a quick restart.
const firstWorkerWait = 2 * time.Second

// openStore opens the store named in o and sets o.Store. The name is "file:DIRECTORY",
// where a missing directory is created, the URL of a PostgreSQL database, or "memory:" for
// a store that ends with the process. The returned function closes the store within
// o.StoreLimit. Call it after closing the dispatcher.
func (s *Server) openStore(ctx context.Context, o *dispatch.Options) (closeStore func() error, err error) {
	o.TagWait = o.WorkerWait // without firstWorkerWait: a request with a tag shows that workers have run before
	if s.o.Cluster.Store != nil {
		return s.share(s.o.Cluster.Store, o)
	}
	if err := CheckStore(o.StoreName); err != nil {
		return nil, err
	}
	switch technology, where, _ := strings.Cut(o.StoreName, ":"); {
	case technology == "file":
		return s.openFile(ctx, where, o)
	case InPostgres(o.StoreName):
		p, err := s.openPostgres(ctx, o)
		if err != nil {
			return nil, err
		}
		s.postgres = p
		return s.share(p, o)
	default:
		o.Store, o.WorkerWait = memory.New(), min(o.WorkerWait, firstWorkerWait)
		return func() error { return nil }, nil
	}
}

// alone reports whether no other balancer uses the shared store. Otherwise one of them adopts
// the tasks of this one when it stops, and workers may reconnect to any of them.
func (s *Server) alone() bool {
	return !slices.ContainsFunc(s.cluster.Nodes(), func(n dispatch.NodeInfo) bool { return n.Name != "" && !n.Self })
}

// StoreName returns Store for logs: without the password of a database.
func (o *Options) StoreName() string {
	return RedactStore(cmp.Or(o.Store, "memory:"))
}

// InPostgres reports whether the name of a store is the URL of a PostgreSQL database.
func InPostgres(name string) bool {
	return pgdial.IsURL(name + ":") // the scheme alone leaves all to the variables of psql
}

// CheckStore returns an error unless openStore accepts the name.
func CheckStore(name string) error {
	technology, where, named := strings.Cut(name, ":")
	switch {
	case technology == "file" && where != "":
	case InPostgres(name):
	case technology == "memory" && named && where == "":
	default:
		return fmt.Errorf("store %q: want file:DIRECTORY, such as file:reparto-data, postgres://HOST/DATABASE, or memory: for none", RedactStore(name))
	}
	return nil
}

// RedactStore returns the name of a store without the password that the URL of a database
// may contain.
func RedactStore(name string) string {
	if strings.HasPrefix(name, "file:") && !strings.Contains(name, "://") {
		return name
	}
	return redact.URL(name)
}

// untilStarted returns a context that ends with ctx, unless started was called before. Adoptions use the same store
// later, when the context of the start may have ended.
func untilStarted(ctx context.Context) (_ context.Context, started func() bool) {
	starting, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	return starting, context.AfterFunc(ctx, func() { abort(context.Cause(ctx)) })
}

// startingStore is a store whose Load and Settings are also cancelled when the context of
// the start ends.
type startingStore struct {
	dispatch.Store
	start context.Context
}

func (s startingStore) Load(life context.Context, p task.Page) ([]task.Record, string, error) {
	ctx, end := s.either(life)
	defer end()
	return s.Store.Load(ctx, p)
}

func (s startingStore) Settings(life context.Context) ([]task.Setting, error) {
	ctx, end := s.either(life)
	defer end()
	return s.Store.Settings(ctx)
}

// either returns a context that ends when life or s.start ends.
func (s startingStore) either(life context.Context) (ctx context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(life)
	stop := context.AfterFunc(s.start, func() { cancel(context.Cause(s.start)) })
	return ctx, func() { stop(); cancel(nil) }
}
