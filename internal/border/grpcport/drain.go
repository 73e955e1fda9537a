package grpcport

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	channelzpb "google.golang.org/grpc/channelz/grpc_channelz_v1"
	channelz "google.golang.org/grpc/channelz/service"

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

const (
	// idleFor is how long no call must be open before the remaining connections are
	// closed. By then peers have seen the GOAWAY and start no new call, and the last
	// responses have been sent.
	idleFor = 250 * time.Millisecond
	// lookEvery is the interval at which open calls are counted.
	lookEvery = idleFor / 10
)

// TurnUnready sets the health to NOT_SERVING for good, so that proxies choose other balancers. The Server goes on
// serving all calls.
func (s *Server) TurnUnready() {
	s.health.Shutdown()
	s.events.unreadyOnce.Do(func() { close(s.events.unready) })
}

// IsUnready reports whether TurnUnready, Drain or Close has been called.
func (s *Server) IsUnready() bool { return isClosed(s.events.unready) }

// Drain sets the health to NOT_SERVING, refuses new tasks and workers with DRAINING, and
// asks workers to finish and reconnect. It returns once no task is running and every
// outcome has been sent, or with ctx's error if ctx ends first.
//
// When all tasks are done, Drain ends streams that only wait, such as a Watch of the
// health, reflection, or a worker that has not registered. It closes connections without
// an open call, even if the peer has not read the GOAWAY: clients on gRPC's C core do not
// read while they are idle. After the send limit it also closes the connections of peers
// that do not read and of workers that do not leave.
func (s *Server) Drain(ctx context.Context) error {
	s.TurnUnready()
	s.events.drainingOnce.Do(func() { close(s.events.draining) })
	if err := s.backend.Drain(ctx); err != nil {
		return err
	}
	s.services.Polls.EndAll()
	left := make(chan struct{})
	go func() { // ends with Close at the latest
		s.grpc.GracefulStop()
		close(left)
	}()
	limited, cancel := context.WithTimeout(ctx, s.backend.Limits().SendLimit)
	defer cancel()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for idleSince := time.Now(); time.Since(idleSince) < idleFor; {
		select {
		case <-left:
			return nil
		case <-limited.Done():
			idleSince = time.Time{}
		case now := <-look.C:
			if s.streams.open(ctx) {
				idleSince = now
			}
		}
	}
	s.grpc.Stop()
	<-left
	return ctx.Err()
}

// AwaitResponses returns once no request is open, or after idleFor. Call it before Close if Drain has timed out and
// the backend has then ended its tasks. Otherwise their callers may lose the connection before they get the reason.
func (s *Server) AwaitResponses(ctx context.Context) {
	for end := time.Now().Add(idleFor); s.streams.open(ctx) && time.Now().Before(end); {
		time.Sleep(lookEvery)
	}
}

// Draining is closed when Drain or Close is called.
func (s *Server) Draining() <-chan struct{} { return s.events.draining }

// IsDraining reports whether Drain or Close has been called.
func (s *Server) IsDraining() bool { return isClosed(s.events.draining) }

// endWithDrain ends the streams of other services, such as health, when all tasks are
// done. Their handlers do not know of Drain; they return when the stream has ended.
func (s *Server) endWithDrain(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if strings.HasPrefix(info.FullMethod, "/reparto.") {
		return handler(service, stream)
	}
	waiting, done := s.services.Polls.Context(stream.Context())
	defer done()
	ended := make(chan error, 1)
	s.events.run(stream.Context(), ended, func() error { return handler(service, stream) })
	select {
	case err := <-ended:
		return err
	case <-waiting.Done():
		return api.Refuse(dispatch.ErrDraining) // nothing is sent if the peer has disconnected
	}
}

// streamWatch reports whether calls are open on a gRPC server's connections. A call
// counts as open until its last byte has been written; its handler may return earlier,
// while the response waits for a slow peer. Channelz counts this anyway.
type streamWatch struct {
	counts  channelzCounts
	servers []int64 // their channelz IDs
}

// watchStreams watches the server that create makes. If the process creates another
// server at the same time, that one is watched too; open may then report true more often.
func watchStreams(create func()) streamWatch {
	var w streamWatch
	channelz.RegisterChannelzServiceToServer(&w.counts)
	before := map[int64]bool{}
	for _, id := range w.counts.servers() {
		before[id] = true
	}
	create()
	for _, id := range w.counts.servers() {
		if !before[id] {
			w.servers = append(w.servers, id)
		}
	}
	return w
}

// open reports whether a call is open.
func (w *streamWatch) open(ctx context.Context) bool {
	for _, server := range w.servers {
		for start, end := int64(0), false; !end; {
			page, err := w.counts.GetServerSockets(ctx, &channelzpb.GetServerSocketsRequest{ServerId: server, StartSocketId: start})
			if err != nil {
				break // the server has been stopped
			}
			end = page.GetEnd()
			for _, ref := range page.GetSocketRef() {
				start = ref.GetSocketId() + 1
				socket, err := w.counts.GetSocket(ctx, &channelzpb.GetSocketRequest{SocketId: ref.GetSocketId()})
				if err != nil {
					continue // the connection has just been closed
				}
				d := socket.GetSocket().GetData()
				if d.GetStreamsStarted() > d.GetStreamsSucceeded()+d.GetStreamsFailed() {
					return true
				}
			}
		}
	}
	return false
}

// channelzCounts calls the channelz service within the process, without an RPC.
type channelzCounts struct{ channelzpb.ChannelzServer }

// RegisterService implements grpc.ServiceRegistrar.
func (c *channelzCounts) RegisterService(_ *grpc.ServiceDesc, service any) {
	c.ChannelzServer = service.(channelzpb.ChannelzServer)
}

// servers returns the IDs of all gRPC servers of the process.
func (c *channelzCounts) servers() (ids []int64) {
	for start, end := int64(0), false; !end; {
		page, err := c.GetServers(context.Background(), &channelzpb.GetServersRequest{StartServerId: start})
		if err != nil {
			return ids
		}
		end = page.GetEnd()
		for _, server := range page.GetServer() {
			id := server.GetRef().GetServerId()
			ids, start = append(ids, id), id+1
		}
	}
	return ids
}
