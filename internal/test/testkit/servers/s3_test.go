package servers

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"testing"
)

func TestS3_Closed_LeavesNothing(t *testing.T) {
	SharedS3(t) // skips the test if the server is not installed
	s, err := StartS3()
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if conn, err := net.Dial("tcp", s.Address); err == nil {
		_ = conn.Close()
		t.Error("a closed server answers")
	}
	if _, err := os.Stat(s.Dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the server's directory still exists: %v", err)
	}
}
