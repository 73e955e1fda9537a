// Peers compares Reparto with other systems that can be installed easily: gearmand,
// NATS and RabbitMQ for tasks whose client waits for the result, and JetStream, RabbitMQ's
// quorum queues, River, BullMQ and Celery for durable tasks, and DBOS, Restate and Temporal
// for runs with steps.
//
//	make bench-peers                                    in the root of the repository
//	make bench-peers ARGS='-parts live -rounds 1'       only a part
//	go run . -rounds 1 -rows NATS                       in this directory; only prints
//
// Each system runs alone and starts without data. The order is random in each round.
// Broker, clients and workers are separate processes. Tables contain medians, and
// ratios calculated within each round. The printed tables have all details. With -write,
// a summary replaces the text between the part's markers in docs/benchmarks.md. This is a
// separate module, so that no other package depends on its requirements.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// allParts lists the parts that "-parts all" measures.
const allParts = "choices,live,text,payloads,workers,slow,open,durable,single,runs"

// options holds the values of the command line.
type options struct {
	timing
	rounds     int
	scale      int // of durable tasks
	queue      int // limit of waiting tasks in the open loop
	openWindow time.Duration
	openRate   float64 // tasks a second that count as the full capacity; 0: measure it
	parts      []string
	rows       *regexp.Regexp
	points     *regexp.Regexp
	write      bool
	json       string
}

// chosen returns the rows that are selected and can run on this machine.
func (o options) chosen(rows []row) (chosen []row) {
	for _, r := range available(rows) {
		if o.rows.MatchString(r.name) {
			chosen = append(chosen, r)
		}
	}
	return chosen
}

func main() {
	if role := os.Getenv(roleVariable); role != "" {
		os.Exit(play(role))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	var o options
	flags := flag.NewFlagSet("peers", flag.ExitOnError)
	flags.IntVar(&o.rounds, "rounds", 5, "rounds, each in another order")
	flags.DurationVar(&o.warmup, "warmup", 300*time.Millisecond, "how long each measurement runs before it counts")
	flags.DurationVar(&o.window, "window", 1500*time.Millisecond, "how long it counts")
	flags.DurationVar(&o.openWindow, "open-window", 3*time.Second, "how long it counts in the open loop")
	flags.Float64Var(&o.openRate, "open-rate", 0, "tasks a second that count as 100 % in the open loop; 0: each row's capacity, measured just before")
	flags.IntVar(&o.queue, "queue", 2000, "tasks that may wait in Reparto in the open loop")
	flags.IntVar(&o.scale, "scale", 1, "multiplies the number of durable tasks")
	flags.BoolVar(&o.write, "write", false, "write docs/benchmarks.md and docs/plots")
	flags.StringVar(&o.json, "json", "", "a file for every single result")
	names := flags.String("parts", "choices", "what to measure: choices, live, text, payloads, workers, slow, open, durable, single, runs; or all")
	rows := flags.String("rows", "", "only rows whose name matches this regular expression; they are never written")
	points := flags.String("points", "", "only points whose label matches, likewise (choices, live, text, payloads, workers, slow, durable, runs)")
	install := flags.Bool("install", false, "as root on Debian: install the other systems first")
	_ = flags.Parse(args) // exits after an error
	var err error
	if o.rows, err = regexp.Compile(*rows); err != nil {
		return err
	}
	if o.points, err = regexp.Compile(*points); err != nil {
		return err
	}
	if o.write && *rows+*points != "" {
		complain("only some rows or points: they are printed, and not written")
		o.write = false
	}
	if o.rounds < 1 {
		return errors.New("-rounds must be 1 or more")
	}
	if o.openRate < 0 {
		return fmt.Errorf("-open-rate %v: want tasks a second, or 0", o.openRate)
	}
	if *names == "all" {
		*names = allParts
	}
	o.parts = strings.Split(*names, ",")
	if *install {
		if err := installPeers(ctx); err != nil {
			return err
		}
	}
	return o.measureAll(ctx, strings.Join(args, " "))
}

// measureAll measures one part after another, and publishes each as soon as it is done.
func (o options) measureAll(ctx context.Context, args string) error {
	var all []result
	failures := 0
	for _, name := range o.parts {
		do, err := o.doer(name)
		if err != nil {
			return err
		}
		doc, results, failed := do(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		failures += failed
		if len(results) == 0 {
			return fmt.Errorf("%s: nothing was measured", name)
		}
		all = append(all, results...)
		if err := o.publish(name, thisMachine(args, o.rounds, doc.versions), doc); err != nil {
			return err
		}
	}
	if o.json != "" {
		raw, err := json.MarshalIndent(all, "", " ")
		if err != nil {
			return err
		}
		if err := os.WriteFile(o.json, raw, 0o644); err != nil {
			return err
		}
	}
	if failures > 0 {
		return fmt.Errorf("%d measurements failed", failures)
	}
	return nil
}

// doer returns the function that measures a part.
func (o options) doer(name string) (func(context.Context) (document, []result, int), error) {
	switch name {
	case "choices":
		return o.choices, nil
	case "durable":
		return o.durable, nil
	case "single":
		return o.single, nil
	case "runs":
		return o.runs, nil
	case "open":
		return o.open, nil
	}
	for _, p := range parts {
		if p.name == name {
			return func(ctx context.Context) (document, []result, int) {
				results, failed := p.rounds(ctx, o)
				return p.document(results), results, failed
			}, nil
		}
	}
	return nil, fmt.Errorf("no part is called %q", name)
}

// complain prints a message to standard error, because standard output is for the
// tables.
func complain(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

func installPeers(ctx context.Context) error {
	install := []string{"install", "-y", "gearman-job-server", "rabbitmq-server", "postgresql", "redis-server", "python3-celery", "python3-redis"}
	for _, args := range [][]string{{"update"}, install} {
		cmd := exec.CommandContext(ctx, "apt-get", args...)
		cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("apt-get %s: %w", args[0], err)
		}
	}
	npm := exec.CommandContext(ctx, "npm", "ci", "--prefix", bullMQPackages(), "--no-audit", "--no-fund")
	npm.Stdout, npm.Stderr = os.Stderr, os.Stderr
	return npm.Run()
}
