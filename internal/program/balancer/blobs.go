package balancer

import (
	"os"

	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/host/flagunit"
)

// addBlobFlags defines the flags for payloads that are too large for messages.
func (o *settings) addBlobFlags(f *pflag.FlagSet) {
	b := &o.Blobs
	f.StringVar(&b.Location, "blobs", "", "where payloads and results of any size are kept: s3://BUCKET/PREFIX, or file:DIRECTORY, served by the HTTP port (see docs/guides/payloads.md)")
	f.StringVar(&b.URL, "blobs-url", "", "with --blobs file:: the address at which clients and workers reach the HTTP port, such as https://balancer.example.com; the default is that of --http")
	flagunit.Size(f, &b.Min, "blob-min", defaults.Blobs.Min, "with --blobs: bytes from which clients and workers put payloads and results there")
	flagunit.Size(f, &b.Max, "blob-max", defaults.Blobs.Max, "with --blobs: largest payload or result there, in bytes")
}

// checkBlobs validates the flags of addBlobFlags.
func (o *settings) checkBlobs() (err error) {
	b := &o.Blobs
	if b.Min < 1 || b.Max < 1 {
		return cli.Usagef("--blob-min is %d, --blob-max is %d; give at least 1", b.Min, b.Max)
	}
	if b.InDirectory() {
		if b.Host, err = os.Hostname(); err != nil {
			b.Host = "localhost"
		}
	}
	return nil
}
