package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/test/testkit/freeport"
)

// broker is a running server with its addresses for clients and workers.
type broker struct {
	*process
	clients, workers string
}

// starter starts a broker without data, in a directory of its own.
type starter func(ctx context.Context, dir string) (broker, error)

// listening waits until a newly started server accepts connections.
func listening(ctx context.Context, p *process, address string) (broker, error) {
	if err := dialled(ctx, address); err != nil {
		p.end()
		return broker{}, err
	}
	return broker{p, address, address}, nil
}

const natsServer = "github.com/nats-io/nats-server/v2"

// startNATS runs nats-server with a few lines of configuration.
func startNATS(ctx context.Context, dir, conf string) (broker, error) {
	bin, err := built(natsServer)
	if err != nil {
		return broker{}, err
	}
	address, err := freeport.Find()
	if err != nil {
		return broker{}, err
	}
	file := filepath.Join(dir, "nats.conf")
	if err := os.WriteFile(file, fmt.Appendf(nil, "listen: %q\n%s", address, conf), 0o600); err != nil {
		return broker{}, err
	}
	p, err := spawn(dir, nil, bin, "-c", file)
	if err != nil {
		return broker{}, err
	}
	return listening(ctx, p, address)
}

const (
	rabbitServer = "/usr/lib/rabbitmq/bin/rabbitmq-server" // from Debian's package
	gearmand     = "/usr/sbin/gearmand"                    // from Debian's package
)

func installed(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

func rabbitURL(address string) string { return "amqp://guest:guest@" + address + "/" }

// rabbitNode starts the server with its own port mapper, so that no process is left
// behind and no port is open to other machines.
const rabbitNode = `epmd -address 127.0.0.1 -port "$ERL_EPMD_PORT" & exec "$0"`

// startRabbit runs the installed RabbitMQ as a separate node.
func startRabbit(ctx context.Context, dir string) (broker, error) {
	address, err := freeport.Find()
	if err != nil {
		return broker{}, err
	}
	var ports [3]string // of AMQP, the node and the port mapper
	for i, a := range []string{address, "", ""} {
		if a == "" {
			if a, err = freeport.Find(); err != nil {
				return broker{}, err
			}
		}
		if _, ports[i], err = net.SplitHostPort(a); err != nil {
			return broker{}, err
		}
	}
	p, err := spawn(dir, []string{
		"RABBITMQ_NODENAME=peers" + ports[0] + "@localhost", "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT=" + ports[0],
		"RABBITMQ_DIST_PORT=" + ports[1], "ERL_EPMD_PORT=" + ports[2],
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}",
		"RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir, "RABBITMQ_ENABLED_PLUGINS_FILE=" + dir + "/plugins",
		"RABBITMQ_PID_FILE=" + dir + "/pid", "HOME=" + dir,
	}, "/bin/sh", "-c", rabbitNode, rabbitServer)
	if err != nil {
		return broker{}, err
	}
	b, err := listening(ctx, p, address)
	if err != nil {
		return broker{}, err
	}
	for limit := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) { // the port opens too early
		conn, err := amqp.Dial(rabbitURL(address))
		if err == nil {
			return b, conn.Close()
		}
		if time.Now().After(limit) {
			p.end()
			return broker{}, err
		}
	}
}

// startGearmand runs the installed gearmand with its default number of threads.
func startGearmand(ctx context.Context, dir string) (broker, error) { return gearmandWith(ctx, dir) }

func gearmandWith(ctx context.Context, dir string, flags ...string) (broker, error) {
	address, err := freeport.Find()
	if err != nil {
		return broker{}, err
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return broker{}, err
	}
	p, err := spawn(dir, nil, gearmand, append([]string{
		"--listen", "127.0.0.1", "--port", port, "--threads", "0", "--backlog", "1024",
		"--log-file", "stderr", "--pid-file", filepath.Join(dir, "pid"),
	}, flags...)...)
	if err != nil {
		return broker{}, err
	}
	return listening(ctx, p, address)
}

// startBalancer runs Reparto's binary with its defaults and these additional flags.
func startBalancer(ctx context.Context, dir string, flags ...string) (broker, error) {
	bin, err := built("reparto/cmd/balancer")
	if err != nil {
		return broker{}, err
	}
	address, err := freeport.Find()
	if err != nil {
		return broker{}, err
	}
	p, err := spawn(dir, nil, bin, append([]string{
		"--grpc", address, "--legacy-clients", "", "--legacy-workers", "", "--store", "file:" + filepath.Join(dir, "data"),
	}, flags...)...)
	if err != nil {
		return broker{}, err
	}
	return listening(ctx, p, address)
}

// startText runs the balancer and returns the addresses of its text ports.
func startText(ctx context.Context, dir string) (broker, error) {
	clients, err := freeport.Find()
	if err != nil {
		return broker{}, err
	}
	workers, err := freeport.Find()
	if err != nil {
		return broker{}, err
	}
	b, err := startBalancer(ctx, dir, "--legacy-clients", clients, "--legacy-workers", workers)
	if err != nil {
		return broker{}, err
	}
	b.clients, b.workers = clients, workers
	return b, dialled(ctx, clients)
}

// startTextRelay runs the relay for text lines, which sends tasks to workers at once.
func startTextRelay(_ context.Context, dir string) (broker, error) { return textRelayOf(dir, "") }

// startTextSteps runs the relay that sends each worker one task at a time.
func startTextSteps(_ context.Context, dir string) (broker, error) { return textRelayOf(dir, lockStep) }

func textRelayOf(dir, kind string) (broker, error) {
	p, err := role(dir, config{Role: "text-relay", Kind: kind})
	if err != nil {
		return broker{}, err
	}
	var at [2]string
	if err := p.expect("listening", &at); err != nil {
		p.end()
		return broker{}, err
	}
	return broker{p, at[0], at[1]}, nil
}

// startTextModel runs the model of the old balancer.
func startTextModel(ctx context.Context, dir string) (broker, error) { return textModelWith(ctx, dir) }

// startTextLines runs the model with its worst bug fixed.
func startTextLines(ctx context.Context, dir string) (broker, error) {
	return textModelWith(ctx, dir, "lines")
}

func textModelWith(ctx context.Context, dir string, args ...string) (broker, error) {
	var at, ports [2]string
	for i := range at {
		var err error
		if at[i], err = freeport.Find(); err != nil {
			return broker{}, err
		}
		if _, ports[i], err = net.SplitHostPort(at[i]); err != nil {
			return broker{}, err
		}
	}
	args = append([]string{filepath.Join(here(), "text_model.py"), ports[0], ports[1]}, args...)
	p, err := spawn(dir, nil, "python3", args...)
	if err != nil {
		return broker{}, err
	}
	for _, address := range at {
		if err := dialled(ctx, address); err != nil {
			p.end()
			return broker{}, err
		}
	}
	return broker{p, at[0], at[1]}, nil
}

// startRelay runs the relay without logic from package bench.
func startRelay(_ context.Context, dir string) (broker, error) {
	p, err := benchmarkRole(dir, "relay", "{}")
	if err != nil {
		return broker{}, err
	}
	var address string
	if err := p.expect("listening", &address); err != nil {
		p.end()
		return broker{}, err
	}
	return broker{p, address, address}, nil
}

// benchmarkRole starts the test binary of package bench in a role, with its
// configuration as JSON.
func benchmarkRole(dir, role, config string) (*process, error) {
	bin, err := built(benchmarks)
	if err != nil {
		return nil, err
	}
	return speaking(dir, []string{"REPARTO_BENCH_ROLE=" + role, "REPARTO_BENCH_CONFIG=" + config}, bin)
}
