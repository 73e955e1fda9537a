package transfer

import (
	"context"
	"errors"
	"hash"
	"io"
)

// A pipeline holds up to pipelineChunks chunks of chunkSize bytes.
const (
	chunkSize      = 512 << 10
	pipelineChunks = 4
)

// pipeline reads a source in one goroutine and computes its digest in another. SHA-256 is slower
// than a fast disk or network and can't be split, so its goroutine does nothing else.
type pipeline struct {
	// Chunks circulate through these channels, each of which has space for all of them.
	free, read, hashed chan []byte
	err                error  // of the source; valid once hashed is closed
	chunk              []byte // the one that Read is using
	used               int    // bytes of chunk
}

// startPipeline reads about size bytes from source, until that returns an error or ctx ends. The
// digest is complete once Read has returned io.EOF, or drain nil.
func startPipeline(ctx context.Context, source io.Reader, size int64, digest hash.Hash) *pipeline {
	p := &pipeline{free: make(chan []byte, pipelineChunks), read: make(chan []byte, pipelineChunks), hashed: make(chan []byte, pipelineChunks)}
	for range pipelineChunks {
		p.free <- make([]byte, min(max(size/(8*pipelineChunks), 16<<10), chunkSize))
	}
	go func() {
		defer close(p.read)
		for p.err == nil {
			select {
			case chunk := <-p.free:
				var n int
				n, p.err = source.Read(chunk[:cap(chunk)])
				p.read <- chunk[:n]
			case <-ctx.Done():
				p.err = context.Cause(ctx)
			}
		}
	}()
	go func() {
		defer close(p.hashed)
		for chunk := range p.read {
			digest.Write(chunk)
			p.hashed <- chunk
		}
	}()
	return p
}

func (p *pipeline) Read(b []byte) (int, error) {
	for p.used == len(p.chunk) {
		if p.chunk != nil {
			p.free <- p.chunk
		}
		if p.chunk, p.used = <-p.hashed, 0; p.chunk == nil {
			return 0, p.err
		}
	}
	n := copy(b, p.chunk[p.used:])
	p.used += n
	return n, nil
}

// drain discards the rest and waits for the goroutines. It returns nil at the end of the source.
func (p *pipeline) drain() error {
	for chunk := range p.hashed {
		p.free <- chunk
	}
	if errors.Is(p.err, io.EOF) {
		return nil
	}
	return p.err
}
