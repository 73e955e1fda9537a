// Package freeport finds free ports for programs that tests and benchmarks start, and
// that must know each other's addresses before they listen.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
)

// The ports are below the range from which systems choose local ports. Inside that
// range, a client that retries until its server listens may connect to itself.
const (
	lowest = 15000
	ports  = 10000
)

// given holds the addresses that Find has returned. The programs that will use them may
// not listen yet.
var given sync.Map

// Find returns an address of 127.0.0.1 with a free port that it has not returned before
// in this process. It fails after a hundred attempts. It may be called concurrently.
//
// Find blocks the start of other processes: until a new process runs its program, it
// holds copies of all open sockets, so the port just tested would still be in use.
func Find() (string, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	for range 100 {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", lowest+rand.IntN(ports)))
		if err != nil {
			continue
		}
		if _, before := given.LoadOrStore(l.Addr().String(), true); !before {
			return l.Addr().String(), l.Close()
		}
		_ = l.Close() // Find has returned it before
	}
	return "", errors.New("no port is free from 15000 to 24999")
}
