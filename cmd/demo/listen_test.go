package main

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"

	"reparto/internal/cli"
)

func takenPort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

func TestDemo_ChosenPortInUse_SaysWhatToDo(t *testing.T) {
	taken := takenPort(t)
	for _, flag := range []string{"--grpc", "--http", "--legacy-clients", "--legacy-workers"} {
		var errs strings.Builder
		code := run(t.Context(), []string{"--once", flag, taken}, nil, io.Discard, &errs)
		if got := errs.String(); code == cli.OK || !strings.Contains(got, taken) || !strings.Contains(got, "choose another") {
			t.Errorf("%s: exit code %d, %s", flag, code, got)
		}
	}
}

func TestDemo_UnusableAddress_IsRefused(t *testing.T) {
	for _, args := range []string{"--once --http=", "--once --grpc=9090", "--cluster --grpc=127.0.0.1:0"} {
		if code := run(t.Context(), strings.Fields(args), nil, io.Discard, io.Discard); code != cli.Usage {
			t.Errorf("%s: exit code %d", args, code)
		}
	}
}

func TestListen_UsualPortInUse_TakesAnotherAndSaysSo(t *testing.T) {
	taken, free := takenPort(t), address{value: "127.0.0.1:0"}
	a := addresses{grpc: free, http: address{value: taken}, textClients: free, textWorkers: free}
	var notices strings.Builder
	s, err := a.listen(slog.New(slog.DiscardHandler), &notices, false)
	if err != nil {
		t.Fatal(err)
	}
	if got := notices.String(); !strings.Contains(got, taken) || !strings.Contains(got, "--http") {
		t.Errorf("the notice is %q", got)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if err := s.Run(stopped); err != nil {
		t.Error(err)
	}
}
