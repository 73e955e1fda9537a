//go:build !linux

package intake

import "net"

// ready returns c: taking the buffer later is implemented only on Linux.
func ready(c net.Conn) net.Conn { return c }
