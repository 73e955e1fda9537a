package balancer

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/cli"
	"reparto/internal/server/filedriver"
	"reparto/internal/store/faultfs"
)

// TestMain runs the balancer itself, with a faulty disk, if the tests of internal/lab/e2e
// start this binary with REPARTO_TEST_FAULTS.
func TestMain(m *testing.M) {
	if os.Getenv("REPARTO_TEST_FAULTS") != "" {
		os.Exit(cli.Main(runFaulty))
	}
	os.Exit(m.Run())
}

// runFaulty is run with a disk that fails on demand. Standard input contains one fault
// per line, in the format of faultfs.Parse, or "mend". When a fault occurs, runFaulty
// prints "fault met" on standard error.
func runFaulty(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	disk := faultfs.New(vfs.Default)
	cmd, o := newSettings()
	o.Disk.Memory = 4 << 20 // so that files change often
	o.Disk.Driver = filedriver.Driver{FS: disk.FS()}
	go func() { // runs until the process ends
		for lines := bufio.NewScanner(stdin); lines.Scan(); {
			if lines.Text() == "mend" {
				disk.Mend()
				continue
			}
			f, err := faultfs.Parse(lines.Text())
			if err != nil {
				panic(err)
			}
			hit := disk.Break(f)
			go func() {
				<-hit
				fmt.Fprintln(stderr, "fault met:", f)
			}()
		}
	}()
	return cli.Run(ctx, cmd, args, nil, stdout, stderr)
}
