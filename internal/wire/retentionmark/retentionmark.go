// Package retentionmark marks a task whose failed_retention is an SDK's default, and not the program's choice. The
// balancer's --failed-retention then applies if it is longer. See EnqueueTask.failed_retention in task.proto.
//
// The mark is an entry of the metadata, since installed outboxes and their relays refuse an unknown option.
package retentionmark

import (
	"maps"
	"strconv"
	"time"
)

// Key is that of the mark in a task's metadata.
const Key = "reparto-default-failed-retention"

// An outbox counts the mark towards its limits of 64 entries and 16 KiB. Up to these sizes, metadata has room for the
// mark, and for the trace context and the mark of a JSON string.
const (
	maxEntries = 60
	maxBytes   = 15 << 10
)

// Marked returns metadata with the mark for a default retention, if there is room. It does not modify metadata.
func Marked(metadata map[string]string, retention time.Duration) map[string]string {
	size := 0
	for key, value := range metadata {
		size += len(key) + len(value)
	}
	if len(metadata) > maxEntries || size > maxBytes {
		return metadata
	}
	marked := make(map[string]string, len(metadata)+1)
	maps.Copy(marked, metadata)
	marked[Key] = strconv.FormatInt(int64(retention/time.Second), 10)
	return marked
}

// Matches reports whether metadata has the mark for this retention. If a program has replaced the default after the
// SDK marked it, the mark no longer matches.
func Matches(metadata map[string]string, retention time.Duration) bool {
	mark, isMarked := metadata[Key]
	if !isMarked {
		return false
	}
	seconds, err := strconv.ParseInt(mark, 10, 64)
	return err == nil && seconds > 0 && seconds == int64(retention/time.Second)
}

// Unmarked returns metadata without the mark, and nil if that is its only entry. It does not modify metadata.
func Unmarked(metadata map[string]string) map[string]string {
	_, isMarked := metadata[Key]
	switch {
	case !isMarked:
		return metadata
	case len(metadata) == 1:
		return nil
	}
	unmarked := maps.Clone(metadata)
	delete(unmarked, Key)
	return unmarked
}
