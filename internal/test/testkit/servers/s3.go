package servers

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/test/testkit/freeport"
)

// Credentials of the S3 server.
const (
	S3AccessKey = "reparto"
	S3Secret    = "test-secret-of-reparto"
)

// S3 is an S3 server (versitygw) on 127.0.0.1. It needs path-style URLs.
type S3 struct {
	Address string // host and port
	Dir     string // contains a directory for each bucket, and the log

	buckets atomic.Int64
	server  *exec.Cmd // stops once alive is closed, also by the end of this process
	alive   io.Closer
}

var sharedS3 = sync.OnceValues(StartS3)

// SharedS3 returns the server that all tests of this process share. The first call starts
// it; it ends with the process. It may be called concurrently.
func SharedS3(t T) *S3 {
	t.Helper()
	if _, err := exec.LookPath("versitygw"); err != nil {
		missing(t, "versitygw")
	}
	s, err := sharedS3()
	if err != nil {
		t.Fatalf("%v", err)
	}
	return s
}

// StartS3 starts a server. Close stops it; so does the end of this process.
func StartS3() (s *S3, err error) {
	program, err := exec.LookPath("versitygw")
	if err != nil {
		return nil, fmt.Errorf("versitygw is %w", ErrNotInstalled)
	}
	s = new(S3)
	if s.Dir, err = os.MkdirTemp("", "reparto-s3-"); err != nil {
		return nil, err
	}
	for range 3 { // another process may have taken the port meanwhile
		if s.Address, err = freeport.Find(); err != nil {
			break
		}
		if err = s.start(program); err == nil {
			return s, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("start versitygw: %w", err), os.RemoveAll(s.Dir))
}

func (s *S3) start(program string) error {
	in, out, err := os.Pipe()
	if err != nil {
		return err
	}
	defer in.Close()
	s.alive = out
	// The shell ends the server and deletes its directory once its input is closed.
	s.server = exec.Command("sh", "-c", `trap '' HUP INT TERM; "$@" >"$DIR/log" 2>&1 </dev/null & read _; kill -s KILL $!; wait; rm -rf "$DIR"`,
		"sh", program, "--port", s.Address, "posix", "--sidecar", filepath.Join(s.Dir, "metadata"), filepath.Join(s.Dir, "buckets"))
	s.server.Env = append(os.Environ(), "DIR="+s.Dir, "ROOT_ACCESS_KEY="+S3AccessKey, "ROOT_SECRET_KEY="+S3Secret)
	s.server.Stdin = in
	for _, dir := range []string{"metadata", "buckets"} {
		if err := os.MkdirAll(filepath.Join(s.Dir, dir), 0o700); err != nil {
			return errors.Join(err, out.Close())
		}
	}
	if err := s.server.Start(); err != nil {
		return errors.Join(err, out.Close())
	}
	for limit := time.Now().Add(time.Minute); time.Now().Before(limit); time.Sleep(20 * time.Millisecond) {
		if conn, err := net.Dial("tcp", s.Address); err == nil {
			return conn.Close()
		}
	}
	log, _ := os.ReadFile(filepath.Join(s.Dir, "log"))
	return errors.Join(fmt.Errorf("it does not start:\n%s", log), s.Close())
}

// Close kills the server and deletes its data.
func (s *S3) Close() error {
	return errors.Join(s.alive.Close(), s.server.Wait())
}

// Bucket creates an empty bucket and returns its location in the form of --blobs. The
// credentials are S3AccessKey and S3Secret.
func (s *S3) Bucket(t T) (location string) {
	t.Helper()
	name := fmt.Sprint("test-", s.buckets.Add(1))
	if err := os.Mkdir(filepath.Join(s.Dir, "buckets", name), 0o700); err != nil {
		t.Fatalf("%v", err)
	}
	return "s3://" + name + "/tasks?path-style=1&endpoint=http://" + s.Address
}
