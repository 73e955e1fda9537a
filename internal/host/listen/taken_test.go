package listen

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestExplainTaken_OtherErrors_BlameNoFlag(t *testing.T) {
	flag := Flag{Name: "--grpc", Address: "localhost:1"}
	for cause, isTaken := range map[syscall.Errno]bool{syscall.EADDRINUSE: true, syscall.EADDRNOTAVAIL: false, syscall.EACCES: false} {
		err := &openError{address: flag.Address, err: &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", cause)}}
		if got := ExplainTaken(err, flag); strings.Contains(got.Error(), flag.Name) != isTaken {
			t.Errorf("%v: got %q", cause, got)
		}
	}
}
