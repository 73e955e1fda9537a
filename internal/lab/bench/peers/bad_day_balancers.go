package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// admittedCalls is what a healthy pool finishes in 8 s, about half of callerWait.
const admittedCalls = "16"

// withRetries returns a poolStarter whose workers ask for a retry after an error.
func withRetries(start poolStarter) poolStarter {
	return func(ctx context.Context, s *stage, c config) (string, error) {
		c.Retries = true
		return start(ctx, s, c)
	}
}

// repartoPool returns a poolStarter of a balancer with these settings.
func repartoPool(source settingsSource) poolStarter {
	return func(ctx context.Context, s *stage, c config) (string, error) {
		settings, err := source()
		if err != nil {
			return "", err
		}
		rpc, web, err := s.configuredBalancer(ctx, settings)
		if err != nil {
			return "", err
		}
		c.Role, c.Address = "sdk-pool", rpc
		_, err = s.startPool(c)
		return "http://" + web + "/v1/functions/" + poolFunction, err
	}
}

// configuredBalancer is webBalancer with an operator's flags and commands.
func (s *stage) configuredBalancer(ctx context.Context, settings poolSettings) (rpc, web string, err error) {
	rpc, web, err = s.webBalancer(ctx, settings.balancerFlags...)
	if err != nil {
		return "", "", fmt.Errorf("start reparto-balancer %s: %w", strings.Join(settings.balancerFlags, " "), err)
	}
	for _, args := range settings.commands {
		cmd := exec.CommandContext(ctx, cached("client"), args...)
		cmd.Env = append(os.Environ(), "REPARTO_BALANCER="+rpc)
		out, err := cmd.CombinedOutput()
		if err != nil {
			return "", "", fmt.Errorf("reparto %s: %w\n%s", strings.Join(args, " "), err, out)
		}
	}
	return rpc, web, nil
}

const haproxyProgram = "/usr/sbin/haproxy"

// haproxyPlain has the timeouts of the file that Debian ships. Unless there is a "timeout queue", "timeout connect"
// also limits the wait for a slot.
const haproxyPlain = `global
  maxconn 1000
defaults
  mode http
  timeout connect 5s
  timeout client 50s
  timeout server 50s
listen pool
  balance leastconn
`

// haproxyTuning allows a call the same 8 s as admittedCalls does, and repeats a failed call at another worker. After
// three errors or timeouts in a row, a worker gets no calls until a health check, which only connects. A high "rise"
// does not lengthen that pause, so the checks are rare.
const haproxyTuning = `  option abortonclose
  timeout queue 6s
  timeout server 10s
  retries 2
  retry-on all-retryable-errors
  option redispatch 1
  default-server check inter 30s observe layer7 error-limit 3 on-error mark-down
`

// haproxyPool returns a poolStarter of HAProxy with further lines of configuration. Its word for slots is maxconn,
// where 0 is the default: no limit.
func haproxyPool(tuning string) poolStarter {
	return func(ctx context.Context, s *stage, c config) (string, error) {
		c.Role = "http-pool"
		workers, err := s.startPool(c)
		if err != nil {
			return "", err
		}
		address, _, err := s.newAddress()
		if err != nil {
			return "", err
		}
		conf := fmt.Appendf(nil, "%s%s  bind %s\n", haproxyPlain, tuning, address)
		for i, at := range workers {
			conf = fmt.Appendf(conf, "  server w%d %s maxconn %d\n", i, at, c.Slots)
		}
		file := filepath.Join(s.dir, "haproxy.cfg")
		if err := os.WriteFile(file, conf, 0o600); err != nil {
			return "", err
		}
		return "http://" + address, s.serve(ctx, nil, haproxyProgram, "-db", "-f", file)
	}
}

// startPool starts a process with the workers, and waits for them. A worker that freezes gets a process of its own.
// It returns their addresses, if they listen.
func (s *stage) startPool(c config) (addresses [poolSize]string, err error) {
	processes := [][2]int{{0, poolSize}}
	if c.Fault == freezes {
		processes = [][2]int{{0, poolSize - 1}, {poolSize - 1, poolSize}}
	}
	for _, devices := range processes {
		c.FirstDevice, c.EndDevice = devices[0], devices[1]
		p, err := s.play(self, c)
		for i := c.FirstDevice; err == nil && i < c.EndDevice; i++ {
			err = p.expect("ready", &addresses[i])
		}
		if err != nil {
			return addresses, err
		}
	}
	return addresses, nil
}
