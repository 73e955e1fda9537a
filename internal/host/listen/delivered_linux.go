package listen

import (
	"net"

	"golang.org/x/sys/unix"
)

// Delivered returns how many bytes the peer of a TCP connection has acknowledged. That shows progress within one
// write. It returns 0 if the system does not tell, which only Linux does. c may be wrapped, or nil.
func Delivered(c net.Conn) (bytes uint64) {
	control(c, func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			bytes = info.Bytes_acked
		}
	})
	return bytes
}
