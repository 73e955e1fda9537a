package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
)

// machine describes the machine and the versions with which a part was measured.
type machine struct {
	rounds                                 int
	cpu, memory, kernel, versions, command string
}

func thisMachine(args string, rounds int, systems string) machine {
	if systems == "" {
		systems = versions()
	}
	m := machine{
		rounds: rounds, cpu: "unknown processor", memory: "unknown memory",
		versions: systems, command: "make bench-peers",
	}
	m.kernel, _, _ = strings.Cut(firstLine("/proc/sys/kernel/osrelease"), "-")
	if args = strings.TrimSpace(strings.ReplaceAll(" "+args+" ", " -write ", " ")); args != "" {
		m.command += " ARGS='" + args + "'"
	}
	if model := field("/proc/cpuinfo", "model name"); model != "" {
		m.cpu = model
	}
	var kib float64
	if _, err := fmt.Sscan(field("/proc/meminfo", "MemTotal"), &kib); err == nil {
		m.memory = fmt.Sprintf("%.0f GiB", kib/(1<<20))
	}
	return m
}

func (m machine) String() string {
	rounds := fmt.Sprintf("Medians of %d rounds", m.rounds)
	if m.rounds == 1 {
		rounds = "One round"
	}
	return fmt.Sprintf("%s on %d cores of %s, %s, Linux %s; %s. `%s`",
		rounds, runtime.NumCPU(), m.cpu, m.memory, m.kernel, m.versions, m.command)
}

func firstLine(file string) string {
	raw, _ := os.ReadFile(file) // empty if the file can't be read
	line, _, _ := strings.Cut(string(raw), "\n")
	return line
}

// field returns the value of a line such as "model name : …".
func field(file, name string) string {
	raw, _ := os.ReadFile(file)
	for l := range strings.Lines(string(raw)) {
		if key, value, ok := strings.Cut(l, ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// versions returns the versions of all installed systems.
func versions() string {
	list := []string{runtime.Version()}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, d := range info.Deps {
			switch d.Path {
			case "google.golang.org/grpc":
				list = append(list, "grpc-go "+d.Version)
			case "github.com/nats-io/nats.go":
				list = append(list, "nats.go "+d.Version)
			case "github.com/riverqueue/river":
				list = append(list, "River "+d.Version)
			case "github.com/rabbitmq/amqp091-go":
				list = append(list, "amqp091-go "+d.Version)
			}
		}
	}
	if bin, err := built(natsServer); err == nil {
		list = append(list, "nats-server "+orUnknown(strings.TrimPrefix(output(bin, "--version"), "nats-server: ")))
	}
	if installed(gearmand) {
		_, version, _ := strings.Cut(output(gearmand, "--version"), " ")
		version, _, _ = strings.Cut(version, " ")
		list = append(list, "gearmand "+orUnknown(version))
	}
	if installed(rabbitServer) {
		list = append(list, "RabbitMQ "+orUnknown(output("dpkg-query", "-W", "-f", "${Version}", "rabbitmq-server")))
	}
	if version := postgresVersion(); version != "" {
		list = append(list, "PostgreSQL "+version)
	}
	for _, debian := range []string{"redis-server", "python3-celery"} {
		if version := output("dpkg-query", "-W", "-f", "${source:Upstream-Version}", debian); version != "" {
			list = append(list, debian+" "+version)
		}
	}
	if version := output("node", "-p", "require(process.argv[1]).version", filepath.Join(bullMQPackages(), "node_modules/bullmq/package.json")); version != "" {
		list = append(list, "BullMQ "+version)
	}
	return strings.Join(list, ", ")
}

func postgresVersion() string {
	if words := strings.Fields(output("psql", "--version")); len(words) > 2 {
		return words[2]
	}
	return ""
}

func orUnknown(version string) string {
	if version == "" {
		return "of an unknown version"
	}
	return version
}

// output returns what a program prints on its standard output and error, or "" if it
// fails.
func output(program string, args ...string) string {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}
