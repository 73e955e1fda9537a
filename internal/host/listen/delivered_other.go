//go:build !linux

package listen

import "net"

// Delivered returns 0: only Linux tells how many bytes the peer of a connection has acknowledged.
func Delivered(net.Conn) uint64 { return 0 }
