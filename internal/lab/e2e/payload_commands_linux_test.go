package e2e

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

func TestPayload_EachCommand_TakesLargeData(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const size = 5 << 20
	in := largeFile(t, size>>20)
	b := startBalancer(t, "--blobs", "file:"+t.TempDir(), "--http", "127.0.0.1:0")
	startWorker(t, b, "w1", "--exec", "count=wc -c", "--exec", "render=head -c 5242880 /dev/zero")
	out := filepath.Join(t.TempDir(), "out")
	for line, want := range map[string]string{
		"run --file " + in + " count":                  "5242880\n",
		"run --file - count":                           "5242880\n",
		"submit --output json --file " + in + " count": `"text":"5242880\n"`,
		"submit -o " + out + " render page":            "",
	} {
		c := exec.CommandContext(t.Context(), binaries.Path(t, "client"), append([]string{"-b", b.grpc}, strings.Fields(line)...)...)
		c.Stdin = bytes.NewReader(make([]byte, size))
		if got, err := c.CombinedOutput(); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s: %v, %.300s", line, err, got)
		}
	}
	if info, err := os.Stat(out); err != nil || info.Size() != size {
		t.Errorf("the file of -o: %v, %v", info, err)
	}
}
