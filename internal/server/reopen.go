package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"reparto/internal/api/auth"
	"reparto/internal/core/task"
	"reparto/internal/host/listen"
	"reparto/internal/wire/loop"
)

// reopenPause is the wait before another attempt to open a store that has gone back.
const reopenPause = time.Second

// succession links the Servers that follow each other within one call of Run.
type succession struct {
	given Options // of the first Server, before it has completed them

	mu      sync.Mutex // guards what follows
	current *Server    // the one that serves, or did so last
	limits  *Options   // of the last Reload; nil if there was none
}

// inheritance is what a Server takes from the one before it. It does not read these files again at
// its start: they may be pipes, or have become invalid. It is zero for the first Server.
type inheritance struct {
	auth *auth.Directory // nil if callers are not identified
	// functions and scheduleFile are the last valid contents of their files. While the Server runs,
	// only the goroutines that watch these use them.
	functions    functionsFile
	scheduleFile []byte
	wentBack     int  // how often the store has gone back; 0 for the first Server
	restarted    bool // it is not the first Server
}

// serving returns the Server that serves in the place of s, or did so last.
func (s *Server) serving() *Server {
	s.succession.mu.Lock()
	defer s.succession.mu.Unlock()
	return s.succession.current
}

// Run serves until ctx ends, then drains: the health becomes NOT_SERVING, new tasks are
// refused, and running tasks may finish within the drain timeout. Run waits for
// everything that it started. It returns nil if all tasks finished in time.
//
// If a shared store has gone back in time, nothing in memory can be trusted. Run then drains, and
// starts the balancer again on the same ports. It does so after any failure of an embedded balancer, which has
// no supervisor.
func (s *Server) Run(ctx context.Context) error {
	for {
		err := s.serve(ctx)
		switch {
		case errors.Is(err, task.ErrWentBack):
		case s.o.embedded() && ctx.Err() == nil:
			s.o.Log.Warn("the balancer starts again within the application", "cause", err)
		default:
			return err
		}
		if s, err = s.reopen(ctx); s == nil {
			return err
		}
	}
}

// distrust prepares the drain of a Server whose store has gone back.
func (s *Server) distrust(ctx context.Context) {
	s.untrusted.Store(true)
	s.keptGRPC, s.keptHTTP = listen.Keep(s.listener), listen.Keep(s.web)
	_ = s.dispatch.CheckStore(ctx) // it fails, and callers then learn the cause
}

// reopen returns the successor of a Server that has stopped. It tries until that works, and returns
// nil if ctx ends first.
func (s *Server) reopen(ctx context.Context) (*Server, error) {
	defer s.keptGRPC.Close()
	defer s.keptHTTP.Close()
	if s.o.Cluster.Store != nil && s.o.Reopen == nil {
		return nil, fmt.Errorf("%w: Options.Reopen is not set", task.ErrWentBack)
	}
	for logged := ""; ctx.Err() == nil; loop.Sleep(ctx, reopenPause) {
		next, err := s.openSuccessor(ctx)
		if err == nil {
			s.o.Log.Info("the balancer has read its tasks from the store again")
			return next, nil
		}
		if ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			s.o.Log.Error("the balancer can't start again; it keeps trying", "error", err)
		}
	}
	return nil, nil
}

// successorOptions returns the options of the first Server, with the ports that it has got.
func (s *Server) successorOptions() (o Options, err error) {
	o = s.succession.given
	o.Functions = s.o.Functions // which is empty for a pipe
	o.Address = samePort(o.Address, s.Addr())
	o.HTTP.Address, o.HTTP.Optional = samePort(o.HTTP.Address, s.HTTPAddr()), false
	if s.legacy != nil {
		o.Legacy.ClientAddress = samePort(o.Legacy.ClientAddress, s.legacy.ClientAddr())
		o.Legacy.WorkerAddress = samePort(o.Legacy.WorkerAddress, s.legacy.WorkerAddr())
	}
	if o.Listener, err = s.keptGRPC.Listen(); err == nil {
		o.HTTP.Listener, err = s.keptHTTP.Listen()
	}
	if err == nil && o.Reopen != nil {
		err = o.Reopen(&o)
	}
	return o, err
}

func (s *Server) openSuccessor(ctx context.Context) (*Server, error) {
	from := s.inheritance
	from.restarted = true
	if s.untrusted.Load() {
		from.wentBack++
	}
	var next *Server
	o, err := s.successorOptions()
	if err == nil {
		next, err = openServer(ctx, o, from)
	}
	if err != nil {
		for _, l := range []net.Listener{o.Listener, o.HTTP.Listener} {
			if l != nil {
				_ = l.Close() // openServer may have closed it
			}
		}
		return nil, err
	}
	s.keptGRPC.Pass(next.listener)
	s.keptHTTP.Pass(next.web)
	line := s.succession
	line.mu.Lock()
	defer line.mu.Unlock()
	if line.limits != nil {
		if err := next.setLimits(*line.limits); err != nil {
			s.o.Log.Error("the reloaded limits can't be applied again; those of the start are in force", "error", err)
		}
	}
	next.succession, line.current = line, next
	return next, nil
}

// samePort returns the address at which a port that was bound is opened again; empty if there was none.
func samePort(given string, bound net.Addr) string {
	if bound == nil {
		return ""
	}
	tcp, isTCP := bound.(*net.TCPAddr)
	host, _, err := net.SplitHostPort(given)
	if !isTCP || err != nil {
		return given
	}
	return net.JoinHostPort(host, strconv.Itoa(tcp.Port))
}
