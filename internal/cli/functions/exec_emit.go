package functions

import (
	"context"
	"sync"
	"unicode/utf8"

	"reparto/internal/blob/transfer"
	"reparto/worker"
)

// emitter passes a command's standard output to worker.Emit. Emit may block for long, but the pipe
// of a command that has ended is read only for a few seconds. So Write never waits for Emit: the
// output waits in a spool.
type emitter struct {
	grown chan struct{} // closed by close
	done  sync.WaitGroup
	err   error // valid after done

	mu    sync.Mutex
	spool transfer.Spool
}

// startEmitter returns an emitter for the task of ctx. The caller must close it.
func startEmitter(ctx context.Context) *emitter {
	e := &emitter{grown: make(chan struct{}, 1), spool: transfer.Spool{InMemory: 1 << 20}}
	e.done.Go(func() { e.err = e.run(ctx) })
	return e
}

func (e *emitter) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	select {
	case e.grown <- struct{}{}:
	default:
	}
	return e.spool.Write(p)
}

func (e *emitter) run(ctx context.Context) error {
	buffer := make([]byte, worker.MaxEmit)
	for offset, open := int64(0), true; open; {
		_, open = <-e.grown
		for {
			data, err := e.read(buffer, offset)
			if err != nil {
				return err
			}
			if open || len(data) == len(buffer) { // text stays text for readers of single items
				data = WholeCharacters(data)
			}
			if len(data) == 0 {
				break
			}
			if err := worker.Emit(ctx, data); err != nil {
				return err
			}
			offset += int64(len(data))
		}
	}
	return nil
}

func (e *emitter) read(buffer []byte, offset int64) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	data := buffer[:min(int64(len(buffer)), e.spool.Size()-offset)]
	if n, err := e.spool.ReadAt(data, offset); n < len(data) {
		return nil, err
	}
	return data, nil
}

// close blocks until all output is emitted, or the task's context ends.
func (e *emitter) close() error {
	close(e.grown)
	e.done.Wait()
	_ = e.spool.Close() // a file that can't be deleted is left to the system
	return e.err
}

// WholeCharacters returns text without the incomplete UTF-8 character at its end, if it has one.
func WholeCharacters(text []byte) []byte {
	for i := len(text) - 1; i >= 0 && i > len(text)-utf8.UTFMax; i-- {
		if utf8.RuneStart(text[i]) {
			if !utf8.FullRune(text[i:]) {
				return text[:i]
			}
			break
		}
	}
	return text
}
