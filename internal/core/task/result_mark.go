package task

import (
	"encoding/hex"
	"hash/crc32"
	"maps"
	"strconv"
)

// PayloadMetadata returns the metadata of a task whose payload is this input's result: with the PayloadMark of a
// JSONString, if there is room for it. It does not modify metadata.
func (in *Input) PayloadMetadata(metadata map[string]string) map[string]string {
	if !in.JSONString {
		return metadata
	}
	marked := make(map[string]string, len(metadata)+1)
	maps.Copy(marked, metadata)
	marked[PayloadMark] = in.checksum()
	if CheckMetadata("metadata", marked) != nil {
		return metadata
	}
	return marked
}

// checksum returns the value of a PayloadMark. The balancer reads no blob for that, and knows only its SHA-256.
func (in *Input) checksum() string {
	if in.Blob != nil {
		return hex.EncodeToString(in.Blob.SHA256[:])
	}
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE(in.Result)), 10)
}
