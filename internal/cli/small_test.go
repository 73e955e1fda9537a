//go:build unix

package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/host/secure/securetest"
)

// TestDial_EndlessFile_IsAnErrorAtOnce: no flag that names a file reads more than the
// maximum size.
func TestDial_EndlessFile_IsAnErrorAtOnce(t *testing.T) {
	ca := securetest.NewCA("CA")
	cert, key := ca.Issue(securetest.Leaf{Client: true}).Write(t.TempDir(), "client")
	for _, args := range [][]string{
		{"--token-file", "/dev/zero"},
		{"--tls-ca", "/dev/zero"},
		{"--tls-cert", "/dev/zero", "--tls-key", key},
		{"--tls-cert", cert, "--tls-key", "/dev/zero"},
	} {
		conn, err := peer(t, args...).Dial(t.Context(), nil)
		if err == nil {
			_ = conn.Close()
		}
		if codeOf(err) != Usage || !strings.Contains(err.Error(), "/dev/zero: is larger than 1 MiB") {
			t.Errorf("%v: %v", args, err)
		}
	}
}

func TestRun_EndlessConfig_IsAnErrorAtOnce(t *testing.T) {
	c, o := newConfigured()
	var out bytes.Buffer
	code := Run(t.Context(), c, []string{"--config", "/dev/zero"}, strings.NewReader(""), &out, &out)
	if code != Usage || o.ran || !strings.Contains(out.String(), "--config: /dev/zero: is larger than 1 MiB") {
		t.Errorf("exit code %d: %s", code, &out)
	}
}

// TestRun_ConfigIsAPipe_WaitsUntilTheContextEnds uses a pipe without a writer.
func TestRun_ConfigIsAPipe_WaitsUntilTheContextEnds(t *testing.T) {
	name := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	c, o := newConfigured()
	ctx, cancel := context.WithCancel(t.Context())
	code := make(chan int)
	var out bytes.Buffer
	go func() { code <- Run(ctx, c, []string{"--config", name}, strings.NewReader(""), &out, &out) }()
	cancel()
	if c := <-code; c != Interrupted || o.ran || strings.Contains(out.String(), "--help") {
		t.Errorf("exit code %d: %s", c, &out)
	}
	w, err := os.OpenFile(name, os.O_WRONLY, 0) // unblocks the reader
	if err != nil {
		t.Fatal(err)
	}
	_ = w.Close()
}

// TestDial_TokenFromAPipe_IsReadOnce: a token may come from a pipe, such as a shell's
// <(command). Later calls, and another Dial, send the same token.
func TestDial_TokenFromAPipe_IsReadOnce(t *testing.T) {
	name := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	go func() { _ = os.WriteFile(name, []byte("secret\n"), 0) }()
	b := newBouncer(t)
	p := peer(t, "--balancer", b.address, "--token-file", name)
	for range 2 {
		conn, err := p.Dial(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if got := b.shows(t, conn); got != "Bearer secret" {
				t.Errorf("a call shows %q", got)
			}
		}
		_ = conn.Close()
	}
}
