package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
)

const (
	filePath = "/file"
	// The sizes of a download and of an upload.
	fileBytes, uploadBytes = 64_000_000, 3_000_000
)

// serveFile answers a GET with fileBytes, and a PUT with the size of its body.
func serveFile(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPut {
		n, _ := io.Copy(io.Discard, r.Body) // the caller checks n
		_, _ = io.WriteString(w, strconv.FormatInt(n, 10))
		return
	}
	w.Header().Set("Content-Length", strconv.Itoa(fileBytes))
	part := make([]byte, fileBytes/256)
	for range 256 {
		_, _ = w.Write(part) // the caller counts the bytes
	}
}

// measureBodies adds the rates of downloads and of uploads, each one at a time for a window.
func measureBodies(ctx context.Context, f front, window time.Duration, to cells) error {
	c := newWebCaller()
	defer c.CloseIdleConnections()
	buffer, upload := make([]byte, 256<<10), make([]byte, uploadBytes)
	var err error
	to[downloadRate.title], err = megabytesPerSecond(window, fileBytes, func() error {
		return c.do(ctx, http.MethodGet, f.fileURL, nil, func(body io.Reader) error {
			n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, buffer) // Discard alone would read 8 KiB at a time
			if err == nil && n != fileBytes {
				err = fmt.Errorf("a download has %d bytes", n)
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	to[uploadRate.title], err = megabytesPerSecond(window, uploadBytes, func() error {
		return c.do(ctx, http.MethodPut, f.fileURL, upload, func(body io.Reader) error {
			size, err := io.ReadAll(body)
			if err == nil && !bytes.Equal(size, []byte(strconv.Itoa(uploadBytes))) {
				err = fmt.Errorf("the source has got %s bytes of an upload", size)
			}
			return err
		})
	})
	return err
}

// megabytesPerSecond repeats a transfer of this size for a window.
func megabytesPerSecond(window time.Duration, size int, transfer func() error) (float64, error) {
	began, total := time.Now(), 0
	for total == 0 || time.Since(began) < window {
		if err := transfer(); err != nil {
			return 0, err
		}
		total += size
	}
	return float64(total) / 1e6 / time.Since(began).Seconds(), nil
}
