package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"reparto/worker"
)

const streamFunction, replyFunction = "stream", "reply"

// stampPrefix precedes the time at which a piece was made, in nanoseconds since 1970.
const stampPrefix = "made="

// smallReply is the answer that does not stream.
var smallReply = fmt.Appendf(nil, "%100s", "done")

// makeAnswer passes the pieces of an answer to emit, each at its time. A piece is a line of 100 bytes.
func makeAnswer(ctx context.Context, emit func([]byte) error) error {
	tick := time.NewTicker(pieceInterval)
	defer tick.Stop()
	for range answerPieces {
		if err := emit(fmt.Appendf(nil, "%80s%d\n", stampPrefix, time.Now().UnixNano())); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func sourceRoutes() http.Handler {
	routes := http.NewServeMux()
	routes.HandleFunc("/"+replyFunction, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the caller notices any error, as below
		_, _ = w.Write(smallReply)
	})
	routes.HandleFunc("/"+streamFunction, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_ = makeAnswer(r.Context(), func(piece []byte) error {
			_, _ = w.Write(piece)
			return http.NewResponseController(w).Flush()
		})
	})
	routes.HandleFunc(filePath, serveFile)
	routes.HandleFunc(socketPath, echoSocket)
	return routes
}

// runHTTPSource serves answers by HTTP, and says "ready" with its address.
func runHTTPSource(ctx context.Context, _ config, reply say) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { _ = http.Serve(l, sourceRoutes()) }) // fails when l is closed
	reply("ready", l.Addr().String())
	<-ctx.Done()
	return l.Close()
}

// runSDKSource serves the same answers as a worker.
func runSDKSource(ctx context.Context, c config, _ say) error {
	conn, err := dial(c.Address)
	if err != nil {
		return err
	}
	defer conn.Close()
	return worker.Run(ctx, conn, worker.Handlers{
		replyFunction: func(context.Context, worker.Task) ([]byte, error) { return smallReply, nil },
		streamFunction: func(ctx context.Context, _ worker.Task) ([]byte, error) {
			return nil, makeAnswer(ctx, func(piece []byte) error { return worker.Emit(ctx, piece) })
		},
	}, worker.Options{Log: slog.New(slog.DiscardHandler)})
}
