// Package taskid reads the IDs that balancers and clients generate, which are UUIDs of version 7.
package taskid

import (
	"encoding/binary"
	"time"
	"uuid"
)

// Length is the length of a generated ID.
const Length = 36

// Time returns the millisecond in which an ID was generated, and false for any other ID.
func Time(id string) (created time.Time, ok bool) {
	u, err := uuid.Parse(id)
	if err != nil || len(id) != Length || u[6]>>4 != 7 {
		return time.Time{}, false
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(u[:8]) >> 16)), true
}
