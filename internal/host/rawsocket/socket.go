// Package rawsocket lets TCP connections bypass Go's scheduler when they read and write.
//
// Go's scheduler treats every system call as one that may block. Reads and writes of a
// socket never do, since sockets are non-blocking. But a write may take some 20 µs, above
// all over loopback, where it also does the receiver's part of TCP. After about that time
// the scheduler hands the processor (its P) to another thread, which it must wake; the
// thread that returns from the call finds no processor and goes to sleep. And a call that
// ends an idle moment wakes the scheduler's monitor, which then polls every 20 µs or more
// until the program is idle again. In a program that becomes idle and busy thousands of
// times a second, this is a good part of the total work.
//
// These connections make their system calls without notifying the scheduler. The monitor
// still does its work, at most one time slice of 10 ms later. The price is that no other
// goroutine runs on the processor during a call. So writes of more than [MaxWrite] bytes
// go through the scheduler, and a read returns at most [MaxRead] bytes.
package rawsocket

import "net"

// MaxWrite is the largest write, in bytes, that bypasses the scheduler. MaxRead is the
// most that one read returns. They are also the least sizes of gRPC's write and read buffers.
const (
	MaxWrite = 64 << 10
	MaxRead  = 64 << 10
)

// Listener wraps l so that reads and writes of its TCP connections bypass the scheduler.
// This works on Linux only, and not with the race detector, which would not see the order
// that such calls establish. Otherwise, and for other connections, nothing changes.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

// Accept returns the next connection.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Conn(c), nil
}
