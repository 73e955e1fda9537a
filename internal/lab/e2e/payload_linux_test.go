package e2e

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// blobStores starts a test with each kind of blob store. location is a value for --blobs.
func blobStores(t *testing.T, test func(t *testing.T, location string)) {
	t.Run("directory", func(t *testing.T) { test(t, "file:"+t.TempDir()) })
	t.Run("S3", func(t *testing.T) { test(t, servers.SharedS3(t).Bucket(t)) })
}

// largeFile writes a file of that many MiB, of which no two have the same content.
func largeFile(t *testing.T, mebibytes int) (name string) {
	t.Helper()
	name = filepath.Join(t.TempDir(), "large")
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	w := bufio.NewWriter(f)
	block := make([]byte, 1<<20)
	for i := range mebibytes {
		copy(block, strconv.Itoa(i))
		if _, err := w.Write(block); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return name
}

func digest(t *testing.T, name string) string {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

var peak = regexp.MustCompile(`VmHWM:\s+(\d+) kB`)

// peakMemory returns the most memory that a process has used so far, in MiB; 0 if it has
// ended.
func peakMemory(t *testing.T, pid int) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	found := peak.FindSubmatch(status)
	if err != nil || found == nil {
		return 0
	}
	kibibytes, err := strconv.Atoi(string(found[1]))
	if err != nil {
		t.Fatal(err)
	}
	return kibibytes >> 10
}

// payloadSize is the size of the large payload, in MiB. With REPARTO_TEST_PAYLOAD_MIB=5120 the test
// takes minutes.
func payloadSize(t *testing.T, otherwise int) int {
	if s := os.Getenv("REPARTO_TEST_PAYLOAD_MIB"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	return otherwise
}

func TestPayload_Large_NoProcessHoldsIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	size := payloadSize(t, testkit.Scale(110, 300)) // more than a process may use
	blobStores(t, func(t *testing.T, location string) {
		in, out := largeFile(t, size), filepath.Join(t.TempDir(), "out")
		b := startBalancer(t, "--blobs", location, "--http", "127.0.0.1:0")
		w := startWorker(t, b, "w1", "--exec", "copy=cat")
		began := time.Now()
		c := exec.Command(binaries.Path(t, "client"), "submit", "-b", b.grpc, "--timeout", "1h", "--file", in, "-o", out, "copy")
		client := testkit.Start(t, c)
		most := 0
		for ended := false; !ended; {
			select {
			case <-client.Done:
				ended = true
			case <-time.After(20 * time.Millisecond):
				most = max(most, peakMemory(t, c.Process.Pid))
			}
		}
		if code := client.Exit(); code != 0 {
			t.Fatalf("exit code %d: %s", code, client.Output())
		}
		if digest(t, in) != digest(t, out) {
			t.Error("the result is not the payload")
		}
		used := map[string]int{"client": most, "balancer": peakMemory(t, b.Cmd.Process.Pid), "worker": peakMemory(t, w.Cmd.Process.Pid)}
		t.Logf("%d MiB there and back in %v; most memory in MiB: %v", size, time.Since(began).Round(time.Millisecond), used)
		for name, mebibytes := range used {
			if mebibytes == 0 || mebibytes >= 100 {
				t.Errorf("the %s used up to %d MiB", name, mebibytes)
			}
		}
	})
}

// The worker dies while its command reads the payload. Another worker gets all of it.
func TestPayload_WorkerKilledInDownload_RunsAgain(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	in, begun := largeFile(t, testkit.Scale(30, 100)), filepath.Join(t.TempDir(), "begun")
	b := startBalancer(t, "--blobs", "file:"+t.TempDir(), "--http", "127.0.0.1:0")
	w := startWorker(t, b, "w1", "--exec", "sum=head -c 1000000 >/dev/null; touch "+begun+"; sleep 3600")
	client := start(t, "client", "submit", "-b", b.grpc, "--file", in, "sum")
	testkit.Eventually(t, "the command reads", func() bool { _, err := os.Stat(begun); return err == nil })
	startWorker(t, b, "w2", "--exec", "sum=sha256sum | cut -d' ' -f1")
	w.Signal(syscall.SIGKILL)
	if code := client.Exit(); code != 0 || client.Stdout() != digest(t, in)+"\n" {
		t.Errorf("exit code %d: %s", code, client.Output())
	}
}
