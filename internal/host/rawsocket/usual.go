//go:build !linux || race

package rawsocket

import "net"

// Conn returns c: only Linux without the race detector has connections that bypass the
// scheduler.
func Conn(c net.Conn) net.Conn { return c }
