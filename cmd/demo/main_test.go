package main

import (
	"context"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func TestDemo_WholeRun_BeginsWithTurnsAndWarnsOnlyOfLaterFailures(t *testing.T) {
	testkit.Long(t)
	binaries := testkit.Binaries{Programs: []string{"demo"}}
	t.Cleanup(binaries.Remove)
	const free = "127.0.0.1:0"
	demo := testkit.Start(t, exec.CommandContext(t.Context(), binaries.Path(t, "demo"),
		"--grpc", free, "--http", free, "--legacy-clients", free, "--legacy-workers", free))
	demo.WaitLine("Ctrl-C ends")
	if !regexp.MustCompile(`^Calls go .* in turn:\n  1 2 3 1 2 3`).MatchString(demo.Stdout()) {
		t.Error("the demo does not begin with calls that go to the workers in turn")
	}

	address := demo.WaitLine(`(\S+) for gRPC`)[1]
	c, err := client.Dial(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	listed, err := pb.NewAdminServiceClient(conn).ListProblems(ctx, &pb.ListProblemsRequest{})
	if err != nil || len(listed.GetProblems()) > 0 {
		t.Errorf("the demo begins with the problems %v, %v", listed.GetProblems(), err)
	}

	if _, err := c.Enqueue(ctx, client.DurableTask{Function: "sleep", Payload: []byte("no duration")}); err != nil {
		t.Fatal(err)
	}
	demo.WaitLine(`level=WARN.*function=sleep`)
	// The log is in order, so any line about the samples has arrived by now.
	if strings.Count(demo.Output(), "level=") != 1 {
		t.Error("the demo has logged a line about its own samples")
	}
}
