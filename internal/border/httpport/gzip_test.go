package httpport

import (
	"bytes"
	"compress/gzip"
	"io"
	"testing"

	"connectrpc.com/connect/v2/connectgzip"
)

func TestGzip_TruncatedMessage_IsNotCountedAfterClose(t *testing.T) {
	var whole bytes.Buffer
	w := gzip.NewWriter(&whole)
	if _, err := w.Write(make([]byte, 100_000)); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	g := limitedGzip{Compressor: connectgzip.New(), all: &bodies{most: 1 << 20}, most: 1 << 20}
	r, err := g.Decompress(bytes.NewReader(whole.Bytes()[:whole.Len()-20]))
	if err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, r); err == nil || n == 0 || g.all.held.Load() != n {
		t.Errorf("%d bytes are read, and %d counted: %v", n, g.all.held.Load(), err)
	}
	_ = r.Close() // it repeats the error
	if held := g.all.held.Load(); held != 0 {
		t.Errorf("%d bytes are still counted", held)
	}
}
