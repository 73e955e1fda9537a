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

// reserved holds a UDP socket for each address that Find has returned, at its port plus ports.
// The program that will use the address may not listen yet, or may be restarting.
var reserved sync.Map

// Find returns an address of 127.0.0.1 with a free port that it has not returned before, in this
// process or in another one that still runs. It fails after a hundred attempts. It may be called
// concurrently.
//
// Find blocks the start of other processes: until a new process runs its program, it
// holds copies of all open sockets, so the port just tested would still be in use.
func Find() (string, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	for range 100 {
		port := lowest + rand.IntN(ports)
		reservation, err := net.ListenPacket("udp", fmt.Sprint("127.0.0.1:", port+ports))
		if err != nil {
			continue
		}
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			_ = reservation.Close()
			continue
		}
		reserved.Store(port, reservation)
		return l.Addr().String(), l.Close()
	}
	return "", errors.New("no port is free from 15000 to 24999")
}
