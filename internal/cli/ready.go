package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"
)

// ReadyFile is the name of the file in which a server reports its addresses to the program
// that started it. Empty: no file is written.
type ReadyFile string

// Ports are the addresses that a server listens on; nil for a port that is off.
type Ports struct{ GRPC, HTTP, LegacyClients, LegacyWorkers net.Addr }

// AddFlag binds --ready-file.
func (r *ReadyFile) AddFlag(f *pflag.FlagSet) {
	f.StringVar((*string)(r), "ready-file", "", "once all ports listen, write their addresses and the process ID to this `FILE` as JSON; it is removed at exit")
}

// Serve writes the file, calls serve, and then removes the file unless another process has
// replaced it. If the file can't be written, serve gets a cancelled context, so that it
// closes its ports, and the error has the exit code Usage.
func (r ReadyFile) Serve(ctx context.Context, p Ports, serve func(context.Context) error) error {
	if r == "" {
		return serve(ctx)
	}
	text, err := json.Marshal(struct {
		PID           int    `json:"pid"`
		GRPC          string `json:"grpc,omitempty"`
		HTTP          string `json:"http,omitempty"`
		LegacyClients string `json:"legacy_clients,omitempty"`
		LegacyWorkers string `json:"legacy_workers,omitempty"`
	}{os.Getpid(), Target(p.GRPC), Target(p.HTTP), Target(p.LegacyClients), Target(p.LegacyWorkers)})
	if err == nil {
		text = append(text, '\n')
		err = r.write(text)
	}
	if err != nil {
		ended, cancel := context.WithCancel(ctx)
		cancel()
		return errors.Join(Usagef("--ready-file %s: %w; give a file in a writable directory", r, err), serve(ended))
	}
	defer func() {
		if now, err := os.ReadFile(string(r)); err == nil && bytes.Equal(now, text) {
			_ = os.Remove(string(r)) // readers recognize a stale file by its process ID
		}
	}()
	return serve(ctx)
}

// write replaces the file by a rename, so that readers never see a part of it.
func (r ReadyFile) write(text []byte) error {
	name := string(r)
	if info, err := os.Lstat(name); err == nil && !info.Mode().IsRegular() {
		return errors.New("it is not a regular file") // the rename would replace /dev/stdout
	}
	f, err := os.CreateTemp(filepath.Dir(name), ".ready-*")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Chmod(0o644), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// Target returns an address as clients take it, HOST:PORT or unix:PATH; "" for nil.
func Target(a net.Addr) string {
	switch {
	case a == nil:
		return ""
	case a.Network() == "unix":
		return "unix:" + a.String()
	}
	return a.String()
}
