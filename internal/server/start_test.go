package server

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// hangingStore is a store whose Load blocks until answer is closed.
type hangingStore struct {
	dispatch.Store
	asked, answer chan struct{}
	ctx           context.Context // of the Load; read it only after answer is closed
}

func (s *hangingStore) Load(ctx context.Context, _ task.Page) ([]task.Record, string, error) {
	s.ctx = ctx
	close(s.asked)
	<-s.answer
	return nil, "", nil
}

// TestListenContext_StoreHangs_ReturnsWhenToldToStop: whatever was opened is closed once
// the disk responds.
func TestListenContext_StoreHangs_ReturnsWhenToldToStop(t *testing.T) {
	store := &hangingStore{Store: memory.New(), asked: make(chan struct{}), answer: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-store.asked
		cancel()
	}()
	s, err := ListenContext(ctx, Options{Address: "127.0.0.1:0", DrainTimeout: time.Second, Dispatch: dispatch.Options{Store: store}})
	if !errors.Is(err, context.Canceled) {
		if err == nil {
			_ = s.Close()
		}
		t.Errorf("got %v", err)
	}
	close(store.answer) // goleak waits until the Server is closed
}

// TestStartingStore_StartEnds_LoadEnds: the context of a long Load ends with the start's
// context.
func TestStartingStore_StartEnds_LoadEnds(t *testing.T) {
	store := &hangingStore{Store: memory.New(), asked: make(chan struct{}), answer: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-store.asked
		cancel()
		<-store.ctx.Done()
		close(store.answer)
	}()
	if _, _, err := (startingStore{store, ctx}).Load(t.Context(), task.Page{}); err != nil {
		t.Error(err)
	}
}

// TestListenContext_Ends_ServerStays: the context concerns only the start.
func TestListenContext_Ends_ServerStays(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s, err := ListenContext(ctx, Options{Address: "127.0.0.1:0", DrainTimeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	run, stop := context.WithCancel(t.Context())
	stop()
	if err := s.Run(run); err != nil {
		t.Error(err)
	}
}

func TestOptions_StoreName_HasNoPassword(t *testing.T) {
	for store, want := range map[string]string{
		"":                              "memory:",
		"file:data":                     "file:data",
		"postgres://u:secret@h/d":       "postgres://u:xxxxx@h/d",
		"postgresql://h/d?password=abc": "postgresql://h/d?password=xxxxx",
	} {
		if got := (&Options{Store: store}).StoreName(); got != want {
			t.Errorf("%q is logged as %q, want %q", store, got, want)
		}
	}
}

func TestListen_DirectoryWithoutDriver_IsRefused(t *testing.T) {
	_, err := Listen(Options{Address: "127.0.0.1:0", Store: "file:" + t.TempDir()})
	if !errors.Is(err, ErrStore) || !strings.Contains(err.Error(), "which this program lacks") {
		t.Errorf("got %v", err)
	}
}
