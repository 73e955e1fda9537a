package freeport

import (
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
)

// TestPort_WhileProgramsStart_IsFree: a program that is just starting does not hold the
// port that Find returns.
func TestPort_WhileProgramsStart_IsFree(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	start := func() error { return exec.Command(program, "-test.run=^$").Run() }
	// The first start in a process also runs a feature test in a child process, without
	// taking ForkLock.
	if err := start(); err != nil {
		t.Fatal(err)
	}
	over := make(chan struct{})
	var starting sync.WaitGroup
	for range 2 {
		starting.Go(func() {
			for {
				select {
				case <-over:
					return
				default:
				}
				if err := start(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	seen := map[string]bool{}
	for range 300 {
		address, err := Find()
		if err != nil {
			t.Fatal(err)
		}
		if seen[address] {
			t.Errorf("%s was given out twice", address)
		}
		seen[address] = true
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Error(err)
			continue
		}
		_ = l.Close()
	}
	close(over)
	starting.Wait()
}
