// Package jsonstring marks a payload that is a JSON string, so that a handler which takes plain text can decode it.
// See SubmitRequest.metadata in task.proto.
package jsonstring

import (
	"hash/crc32"
	"maps"
	"strconv"
)

// Key is that of the mark in a task's metadata.
const Key = "reparto-json-string"

// Mark returns the mark for a payload that the caller has encoded as JSON, or "" if that is no string.
func Mark(encoded []byte) string {
	if len(encoded) == 0 || encoded[0] != '"' {
		return ""
	}
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE(encoded)), 10)
}

// Marked returns metadata with the Mark of a payload, if that has one. It does not modify metadata.
func Marked(metadata map[string]string, encoded []byte) map[string]string {
	mark := Mark(encoded)
	if mark == "" {
		return metadata
	}
	marked := make(map[string]string, len(metadata)+1)
	maps.Copy(marked, metadata)
	marked[Key] = mark
	return marked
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
