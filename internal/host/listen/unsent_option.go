//go:build linux || darwin

package listen

import "golang.org/x/sys/unix"

func limitUnsent(fd uintptr, bytes int) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) // a Unix socket refuses it
}
