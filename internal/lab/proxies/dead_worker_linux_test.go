package proxies

import (
	"context"
	"net"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// vanish makes a socket drop all that arrives, as if its machine had lost power.
func vanish(t *testing.T, conn *net.TCPConn) {
	t.Helper()
	raw, err := conn.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	_ = raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// plainWorker registers for the function "hold" without heartbeats, and returns its stream and its socket.
func plainWorker(t *testing.T, address string) (pb.WorkerService_WorkClient, *net.TCPConn) {
	t.Helper()
	sockets := make(chan *net.TCPConn, 1)
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", address)
		if err == nil {
			sockets <- conn.(*net.TCPConn)
		}
		return conn, err
	}
	// With a dynamic window, gRPC pings after the assignment, and the answer might find the machine dead already.
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithStaticStreamWindowSize(1<<20),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Patience)
	t.Cleanup(cancel)
	stream, err := pb.NewWorkerServiceClient(conn).Work(ctx)
	if err == nil {
		err = stream.Send(&pb.WorkRequest{Register: &pb.Register{Functions: []string{"hold"}, Slots: 1}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return stream, <-sockets
}

func nextAssignment(t *testing.T, stream pb.WorkerService_WorkClient) *pb.AssignTask {
	t.Helper()
	for {
		frame, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if len(frame.GetAssignTasks()) > 0 {
			return frame.GetAssignTasks()[0]
		}
	}
}

// wantDeadWorkerNoticed lets two workers without heartbeats take a task each. The machine of one dies. The other stays
// silent for as long, and must keep its task.
func wantDeadWorkerNoticed(t *testing.T, balancer, forWorkers string) {
	t.Helper()
	c := dialSDK(t, balancer)
	task := client.Task{Function: "hold", Timeout: 3 * testkit.Patience}
	healthy, _ := plainWorker(t, forWorkers)
	kept := submit(t, c, task)
	held := nextAssignment(t, healthy)
	dying, socket := plainWorker(t, forWorkers)
	submit(t, c, task)
	lost := nextAssignment(t, dying)

	vanish(t, socket)

	next, _ := plainWorker(t, forWorkers)
	if again := nextAssignment(t, next); again.GetTaskId() != lost.GetTaskId() {
		t.Fatalf("the task of the healthy worker runs again: %v", again)
	}
	answer := &pb.TaskResult{TaskId: held.GetTaskId(), Attempt: held.GetAttempt(), Token: held.GetToken()}
	if err := healthy.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{answer}}); err != nil {
		t.Fatal(err)
	}
	if got := testkit.Receive(t, "the outcome of the healthy worker's task", kept); got.err != nil {
		t.Error(got.err)
	}
}

func TestProxy_MachineOfAWorkerWithoutHeartbeatsDies_OnlyItsTaskMoves(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		balancer := startBalancer(t, dispatch.Options{})
		wantDeadWorkerNoticed(t, balancer, startProxy(t, program, balancer, balancer).address)
	})
	t.Run("caddy", func(t *testing.T) {
		t.Parallel()
		balancer := startBalancer(t, dispatch.Options{})
		_, forWorkers := startCaddy(t, balancer)
		wantDeadWorkerNoticed(t, balancer, forWorkers)
	})
	t.Run("no proxy", func(t *testing.T) {
		t.Parallel()
		balancer := startBalancer(t, dispatch.Options{})
		wantDeadWorkerNoticed(t, balancer, balancer)
	})
}
