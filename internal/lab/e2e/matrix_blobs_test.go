package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/blob/stores"
	"reparto/internal/blob/transfer"
	"reparto/internal/engine/payloads"
	"reparto/internal/test/testkit"
)

// matrixBlob is the size of large payloads and results in the kill matrix, in bytes. It is
// small, since only their way matters.
const matrixBlob = 2000

// blobFlags returns the flags of a balancer for large payloads. The HTTP port stays the same,
// so that transfers from and to a directory continue after a restart.
func (m *matrix) blobFlags() []string {
	return []string{"--http", testkit.FreePort(m.t), "--blobs", m.blobs, "--blob-min", fmt.Sprint(matrixBlob)}
}

// largeTask is the last task of a round. Its payload and its result are in the blob store.
const largeTask = 4

// enqueueAll enqueues the tasks of the round, the large one beside the others.
func (r *round) enqueueAll(ctx context.Context, to *client.Client) []client.Enqueued {
	t := r.tasks[largeTask]
	payload := bytes.NewReader(t.Payload)
	t.Payload = nil
	var large client.Enqueued
	var sending sync.WaitGroup
	sending.Go(func() { large, _ = to.EnqueueLarge(ctx, t, payload) }) // the error is in large
	small := to.EnqueueAll(ctx, r.tasks[:largeTask])
	sending.Wait()
	return append(small, large)
}

// leaveUpload uploads a payload for a task that never comes.
func (m *matrix) leaveUpload() {
	m.t.Helper()
	m.left++
	content := strings.NewReader(strings.Repeat("x", matrixBlob))
	to := transfer.New(dial(m.t, m.nodes[m.left%len(m.nodes)].address), transfer.Options{})
	if _, err := to.Upload(m.t.Context(), transfer.Task{Function: sumFunction, ID: fmt.Sprint("left-", m.left)}, io.NewSectionReader(content, 0, content.Size())); err != nil {
		m.t.Error(err)
	}
}

// blobTag returns the tag of the first object that a balancer calls its own. All others must have the same.
func (m *matrix) blobTag(ctx context.Context) (string, error) {
	for object, err := range admin.New(m.nodes[0].client).Blobs(ctx) {
		if err != nil {
			return "", err
		}
		if object.TaskID != "" && !object.Foreign {
			return object.Key[strings.LastIndex(object.Key, "-")+1:][:8], nil
		}
	}
	return "", errors.New("no object has the store's tag")
}

// checkBlobs searches the blob store as the balancers will do once all objects are old enough.
// It must find the uploads that were left, and delete nothing that a task needs.
func (m *matrix) checkBlobs() {
	m.t.Helper()
	store, err := stores.Open(m.t.Context(), m.blobs, stores.Options{URL: "http://localhost"})
	if err != nil {
		m.t.Fatal(err)
	}
	defer store.Close()
	at := m.nodes[0].client
	tag, err := m.blobTag(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	search := payloads.New(store, payloads.Options{Keep: time.Nanosecond, Tag: tag, Known: func(ctx context.Context, ids []string) (map[string]bool, error) {
		known := map[string]bool{}
		for _, id := range ids {
			_, err := at.Get(ctx, id)
			if err != nil && reasonOf(err) != "TASK_NOT_FOUND" {
				return nil, err
			}
			known[id] = err == nil
		}
		return known, nil
	}})
	found, err := search.Collect(m.t.Context(), payloads.CollectOptions{})
	if err != nil || found.Deleted < int64(m.left) || found.Kept == 0 {
		m.t.Errorf("a later search of the blob store finds %+v, %v; want at least the %d uploads that were left", found, err, m.left)
	}
	for e, err := range search.List(m.t.Context(), "", 0) {
		if err != nil || !e.Used {
			m.t.Errorf("an object is left without a task: %+v, %v", e, err)
		}
	}
	for id, p := range m.load.model.tasks {
		if p.Digits == 0 {
			continue
		}
		if out, err := at.Wait(m.t.Context(), id); err != nil || string(out.Result) != p.sum() {
			m.t.Errorf("task %s has a result of %d bytes after the search, %v; want %d", id, len(out.Result), err, p.Digits)
		}
	}
}
