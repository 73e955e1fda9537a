package main

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"

	"github.com/jackc/pgx/v5"
	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// floorTrial returns a benchmark of the floor: the lowest latency that a durable enqueue over gRPC can have. It times a
// minimal server that only stores each payload. The server writes to the given database, or to a file if that is nil.
func floorTrial(database starter, z scale) trial {
	return func(ctx context.Context, s *stage) (cells, error) {
		tasks, err := s.floor(ctx, database)
		if err != nil {
			return nil, err
		}
		var calls []timedCall
		for _, load := range loneLoads(0, z) {
			calls, err = load.timeEach(ctx, func(payload []byte) error {
				_, err := tasks.Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Payload: payload}}})
				return err
			})
			if err != nil {
				return nil, err
			}
		}
		return loneCells(calls, nil)
	}
}

// floor starts the minimal gRPC server that gives the lower bound of enqueue latency (floorServer), and returns a
// client for it. The server runs in its own process.
func (s *stage) floor(ctx context.Context, database starter) (pb.TaskServiceClient, error) {
	c := config{Role: "floor"}
	if database != nil {
		if err := database(s, ctx); err != nil {
			return nil, err
		}
		c.Address = s.databaseURL()
	}
	syscall.Sync()
	server, err := s.play(self, c)
	if err != nil {
		return nil, err
	}
	var address string
	if err := server.expect("listening", &address); err != nil {
		return nil, err
	}
	conn, err := dial(address)
	if err != nil {
		return nil, err
	}
	s.onEnd(func() { _ = conn.Close() })
	return pb.NewTaskServiceClient(conn), nil
}

// floorServer is a minimal gRPC server whose latency is the floor (lower bound) for a durable enqueue. It only stores
// the payload of each Enqueue call, and then answers. It expects one call at a time.
type floorServer struct {
	pb.UnimplementedTaskServiceServer

	store func(payload []byte) error
}

func (f floorServer) Enqueue(_ context.Context, request *pb.EnqueueRequest) (*pb.EnqueueResponse, error) {
	return &pb.EnqueueResponse{}, f.store(request.GetTasks()[0].GetPayload())
}

// runFloor is the main function of the server process that gives the lower bound of enqueue latency. It serves Enqueue
// calls until ctx ends. The file or database connection that stores the payloads stays open until the process exits.
func runFloor(ctx context.Context, c config, reply say) (err error) {
	var floor floorServer
	if c.Address == "" {
		floor.store, err = openFloorFile()
	} else {
		floor.store, err = openFloorTable(ctx, c.Address)
	}
	if err != nil {
		return err
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	// Keep extra traffic out of the measurement: use a flow-control window of a constant size. Otherwise gRPC would
	// send pings to estimate the bandwidth.
	server := grpc.NewServer(grpc.StaticStreamWindowSize(1<<20), grpc.StaticConnWindowSize(1<<20))
	pb.RegisterTaskServiceServer(server, floor)
	defer context.AfterFunc(ctx, server.Stop)()
	reply("listening", listener.Addr().String())
	return server.Serve(listener)
}

// openFloorFile creates a file, and returns a function that writes one payload to the file and syncs it. To make those
// syncs fast, it first fills the file with zeros, as databases do with their logs. The writes then leave the file's
// size unchanged, so a sync has to store only the data.
func openFloorFile() (store func([]byte) error, _ error) {
	file, err := os.Create("floor")
	if err != nil {
		return nil, err
	}
	page := make([]byte, os.Getpagesize())
	for i := 0; i < 256 && err == nil; i++ {
		_, err = file.WriteAt(page, int64(i*len(page)))
	}
	return func(payload []byte) error {
		_, err := file.Write(payload)
		return errors.Join(err, syscall.Fdatasync(int(file.Fd())))
	}, errors.Join(err, file.Sync())
}

func openFloorTable(ctx context.Context, url string) (store func([]byte) error, _ error) {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return nil, err
	}
	_, err = conn.Exec(ctx, "CREATE TABLE job (id bigserial PRIMARY KEY, payload bytea)")
	return func(payload []byte) error {
		_, err := conn.Exec(ctx, "INSERT INTO job (payload) VALUES ($1)", payload)
		return err
	}, err
}
