package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
)

// describeSetup returns a sentence about the machine, and one about the versions.
func describeSetup() string {
	kernel, _, _ := strings.Cut(firstLine("/proc/sys/kernel/osrelease"), "-")
	var kib float64
	_, _ = fmt.Sscan(field("/proc/meminfo", "MemTotal"), &kib)
	return fmt.Sprintf("Machine: %s, %.0f GiB, Linux %s. Versions: %s.",
		describeHardware(), kib/(1<<20), kernel, strings.Join(versions(), ", "))
}

// describeHardware names the processors. Each table repeats that, since tables may be measured on different machines.
func describeHardware() string {
	model := strings.NewReplacer("(R)", "", " Processor", "").Replace(field("/proc/cpuinfo", "model name"))
	return fmt.Sprintf("%d cores of %s", runtime.NumCPU(), model)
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

func versions() []string {
	module := func(path string) string { return output("go", "list", "-m", "-f", "{{.Version}}", path) }
	debian := func(name string) string { return output("dpkg-query", "-W", "-f", "${source:Upstream-Version}", name) }
	npm := func(name string) string {
		return output("node", "-p", "require(process.argv[1]).version", cached("drivers", "node_modules", name, "package.json"))
	}
	var list []string
	number := regexp.MustCompile(`\d+(\.\d+)+`)
	for _, v := range [][2]string{
		{"Go", runtime.Version()}, {"Node", output("node", "--version")}, {"Python", debian("python3")},
		{"grpcio", debian("python3-grpcio")}, {"PostgreSQL", output("psql", "--version")}, {"Redis", debian("redis-server")},
		{"NATS", module(natsModule)}, {"gearmand", debian("gearman-job-server")}, {"River", module("github.com/riverqueue/river")},
		{"BullMQ", npm("bullmq")}, {"Celery", debian("python3-celery")}, {"DBOS", npm("@dbos-inc/dbos-sdk")},
		{"pg-boss", npm("pg-boss")}, {"Restate", npm("@restatedev/restate-server")}, {"Temporal's CLI", temporalCLI},
		{"HAProxy", debian("haproxy")},
	} {
		list = append(list, v[0]+" "+cmp.Or(number.FindString(v[1]), "of an unknown version"))
	}
	return list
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
