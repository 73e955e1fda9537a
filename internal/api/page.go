package api

import (
	"encoding/base64"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"reparto/internal/core/task"
)

// Limits of a page.
const (
	defaultPage = 100
	maxPage     = 1000
	// maxPageBytes limits the entries of a page, so that it stays below the 4 MiB that
	// gRPC libraries receive by default.
	maxPageBytes = 3 << 20
	// chunk is how many entries are fetched at a time, so that a page that reaches its
	// byte limit early does not fetch a thousand entries.
	chunk = 100
)

// page validates the page fields of a request and returns the last name of the previous
// page.
func page(size int32, token string) (limit int, after string, err error) {
	return pageUpTo(size, token, task.MaxIDLen)
}

// pageUpTo is page for a listing with names of up to longest bytes.
func pageUpTo(size int32, token string, longest int) (limit int, after string, err error) {
	switch {
	case size < 0 || size > maxPage:
		return 0, "", Invalid("page_size", fmt.Sprintf("is %d; give 1 to %d, or 0 for %d", size, maxPage, defaultPage))
	case size == 0:
		size = defaultPage
	}
	last, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(last) > longest {
		return 0, "", Invalid("page_token", fmt.Sprintf("%.64q is not one of this listing; pass next_page_token from the previous response, or leave it empty", token))
	}
	return int(size), string(last), nil
}

// pageToken returns the token that continues a listing after an entry; "" gives "".
func pageToken(after string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(after))
}

// pageRoom is the number of bytes that a page may still grow.
type pageRoom int

func newPageRoom() *pageRoom {
	r := pageRoom(maxPageBytes)
	return &r
}

// take reserves room for m and reports whether it fits. The first entry always fits.
func (r *pageRoom) take(m proto.Message) bool {
	size := protowire.SizeTag(1) + protowire.SizeBytes(proto.Size(m))
	if *r != maxPageBytes && size > int(*r) {
		return false
	}
	*r -= pageRoom(size)
	return true
}

// fillPage collects entries after a name until the page reaches its entry or byte limit.
// It returns the token for the remaining entries. fetch returns at most n entries after a
// name, in order; convert returns an entry's name and its message.
func fillPage[T any, M proto.Message](
	limit int, after string, fetch func(after string, n int) []T, convert func(*T) (string, M),
) (page []M, next string) {
	room := newPageRoom()
	for {
		n := min(limit+1-len(page), chunk)
		found := fetch(after, n)
		for i := range found {
			name, m := convert(&found[i])
			if len(page) == limit || !room.take(m) {
				return page, pageToken(after)
			}
			page, after = append(page, m), name
		}
		if len(found) < n {
			return page, ""
		}
	}
}
