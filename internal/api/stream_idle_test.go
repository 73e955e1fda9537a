package api

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/output"
)

func TestWatchIdle_LongSend_BreaksThePipeOnlyWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipe, err := output.NewPipes(nil).Open(output.Flow{})
		if err != nil {
			t.Fatal(err)
		}
		var delivered atomic.Uint64
		var sending func()
		o := StreamOptions{IdleLimit: time.Minute, Delivered: delivered.Load}
		send := watchIdle(pipe, o, func([][]byte) error { sending(); return nil })

		sending = func() {
			for range 20 {
				time.Sleep(50 * time.Second)
				delivered.Add(1)
			}
		}
		_ = send(nil)
		if time.Sleep(time.Hour); pipe.Err() != nil {
			t.Fatalf("a slow send, or a pause after it, has caused %v", pipe.Err())
		}

		began := time.Now()
		sending = func() { <-pipe.Broken() }
		_ = send(nil)
		if took := time.Since(began); took < time.Minute || took > 75*time.Second || !errors.Is(pipe.Err(), errIdleCaller) {
			t.Errorf("a blocked send has caused %v after %v", pipe.Err(), took)
		}
	})
}
