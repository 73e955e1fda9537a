package main

import (
	"encoding/json"
	"path/filepath"
)

// driver is the command of a client or worker. It finds its configuration in roleVariable.
type driver []string

// self is this program, which has the drivers in Go.
var self = driver{"/proc/self/exe"}

func node(file string) driver {
	return driver{"node", "--no-deprecation", cached("drivers", file)}
}

// python uses Debian's interpreter, since another one lacks Debian's packages.
func python(file string) driver { return driver{"/usr/bin/python3", cached("drivers", file)} }

// play starts a driver.
func (s *stage) play(d driver, configuration any) (*process, error) {
	raw, err := json.Marshal(configuration)
	if err != nil {
		return nil, err
	}
	p, err := speaking(s.dir, []string{
		roleVariable + "=" + string(raw), "RESTATE_LOGGING=ERROR",
		"PYTHONPATH=" + filepath.Join(top(), "sdk", "python"), "PEERS_SDK=" + filepath.Join(typeScriptSDK(), "dist", "node.js"),
	}, d[0], d[1:]...)
	s.onEnd(p.end)
	return p, err
}

// hire starts the worker processes, spread over the servers, and waits until they are ready.
func (s *stage) hire(d driver, c config) (workers []*process, err error) {
	for i := range workerProcesses {
		c.Role, c.Address = "worker", s.addresses[i%len(s.addresses)]
		w, err := s.play(d, c)
		if err != nil {
			return nil, err
		}
		workers = append(workers, w)
	}
	for _, w := range workers {
		if err := w.expect("ready", nil); err != nil {
			return nil, err
		}
	}
	return workers, nil
}
