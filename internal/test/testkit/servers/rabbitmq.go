package servers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"reparto/internal/test/testkit/freeport"
)

// RabbitMQ is a RabbitMQ server on 127.0.0.1. Its user guest with the password guest may do
// everything.
type RabbitMQ struct {
	Dir  string // contains the data, the configuration and the log
	Port string

	bin    string   // directory of RabbitMQ's programs
	as     []string // command that runs a program as an unprivileged user; empty if this process is one
	env    []string
	mapper *exec.Cmd // Erlang's port mapper, which leads the process group of the server
	server *exec.Cmd // nil while there is none

	guard *exec.Cmd // stops everything once alive is closed, also by the end of this process
	alive io.Closer
}

var sharedRabbitMQ = sync.OnceValues(StartRabbitMQ)

// SharedRabbitMQ returns the server that all tests of this process share. The first call
// starts it, which takes seconds; it ends with the process. Tests must use names of their
// own. A test that stops it must start it again, and must not be parallel. It may be called
// concurrently.
func SharedRabbitMQ(t T) *RabbitMQ {
	t.Helper()
	return startedRabbitMQ(t, sharedRabbitMQ)
}

// NewRabbitMQ starts a server for one test, which takes seconds, and stops it when the
// test ends.
func NewRabbitMQ(t T) *RabbitMQ {
	t.Helper()
	r := startedRabbitMQ(t, StartRabbitMQ)
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func startedRabbitMQ(t T, start func() (*RabbitMQ, error)) *RabbitMQ {
	t.Helper()
	if rabbitMQPrograms() == "" {
		missing(t, "rabbitmq")
	}
	r, err := start()
	if err != nil {
		t.Fatalf("%v", err)
	}
	return r
}

// rabbitMQPrograms returns the directory of RabbitMQ's programs, or "". It prefers those on
// the PATH, except Debian's wrappers in /usr/sbin, which ignore the environment.
func rabbitMQPrograms() string {
	if runtime.GOOS == "windows" {
		return "" // this package needs sh to run the server
	}
	if path, err := exec.LookPath("rabbitmq-server"); err == nil && filepath.Dir(path) != "/usr/sbin" && filepath.Dir(path) != "/sbin" {
		return filepath.Dir(path)
	}
	const debian = "/usr/lib/rabbitmq/bin"
	if _, err := os.Stat(filepath.Join(debian, "rabbitmq-server")); err == nil {
		return debian
	}
	return ""
}

// StartRabbitMQ starts a server, which takes seconds. Close stops it; so does the end of
// this process.
func StartRabbitMQ() (_ *RabbitMQ, err error) {
	r := &RabbitMQ{bin: rabbitMQPrograms()}
	if r.bin == "" {
		return nil, fmt.Errorf("RabbitMQ is %w", ErrNotInstalled)
	}
	if r.Dir, err = scratchDir("reparto-mq-"); err != nil {
		return nil, err
	}
	defer func() {
		if err == nil {
			return
		}
		err = fmt.Errorf("start RabbitMQ: %w", err)
		if r.alive != nil {
			_ = r.Close()
		}
		_ = os.RemoveAll(r.Dir)
	}()
	if os.Getuid() == 0 { // its data would belong to root, and Erlang's cookie must be its own
		r.as = []string{"setpriv", "--reuid=rabbitmq", "--regid=rabbitmq", "--init-groups"}
		if err = giveTo("rabbitmq", r.Dir); err != nil {
			return nil, err
		}
	}
	if err = r.configure(); err != nil {
		return nil, err
	}
	return r, r.start()
}

// configure chooses ports, writes the configuration, and starts the port mapper.
func (r *RabbitMQ) configure() error {
	var ports [3]string // of AMQP, the node and the port mapper
	for i := range ports {
		address, err := freeport.Find()
		if err != nil {
			return err
		}
		if _, ports[i], err = net.SplitHostPort(address); err != nil {
			return err
		}
	}
	r.Port = ports[0]
	for name, content := range map[string]string{
		"rabbitmq.conf": "listeners.tcp.1 = 127.0.0.1:" + r.Port + "\ndisk_free_limit.absolute = 1MB\n",
		"plugins":       "[].\n",
	} {
		if err := os.WriteFile(filepath.Join(r.Dir, name), []byte(content), 0o644); err != nil {
			return err
		}
	}
	erlang := "-kernel inet_dist_use_interface {127,0,0,1}"
	if onlyTests() {
		// Erlang's schedulers wait for each other while code is loaded, and RabbitMQ binds each to a
		// processor. On a busy machine a start then takes up to a minute.
		erlang += " +S 1 +stbt u"
	}
	r.env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + r.Dir, "LANG=C.UTF-8",
		"RABBITMQ_NODENAME=" + r.node(), "RABBITMQ_MNESIA_BASE=" + r.Dir, "RABBITMQ_LOG_BASE=" + r.Dir,
		"RABBITMQ_CONFIG_FILE=" + filepath.Join(r.Dir, "rabbitmq.conf"), "RABBITMQ_CONF_ENV_FILE=" + filepath.Join(r.Dir, "none"),
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + filepath.Join(r.Dir, "plugins"), "RABBITMQ_PID_FILE=" + r.pidFile(),
		"RABBITMQ_DIST_PORT=" + ports[1], "ERL_EPMD_PORT=" + ports[2], "ERL_EPMD_ADDRESS=127.0.0.1",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=" + erlang,
	}
	r.mapper = r.command("epmd")
	r.mapper.SysProcAttr = inGroup(0)
	if err := r.mapper.Start(); err != nil {
		return err
	}
	return r.watch()
}

func (r *RabbitMQ) node() string    { return "reparto" + r.Port + "@localhost" }
func (r *RabbitMQ) pidFile() string { return filepath.Join(r.Dir, "pid") }
func (r *RabbitMQ) log() string     { return filepath.Join(r.Dir, r.node()+".log") }

// command returns a command that runs one of RabbitMQ's programs, or of the system's.
func (r *RabbitMQ) command(program string, args ...string) *exec.Cmd {
	if strings.HasPrefix(program, "rabbitmq") {
		program = filepath.Join(r.bin, program)
	}
	line := append(append(append([]string{}, r.as...), program), args...)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir, cmd.Env = r.Dir, r.env
	return cmd
}

// watch starts a process that kills the server and deletes its directory when r.alive is
// closed. The system closes it if this process ends in any way.
func (r *RabbitMQ) watch() error {
	in, out, err := os.Pipe()
	if err != nil {
		return err
	}
	defer in.Close()
	r.guard = r.command("sh", "-c", `trap '' HUP INT TERM; read _; kill -s KILL -- "-$1"; sleep 0.1; rm -rf "$2"`,
		"sh", strconv.Itoa(r.mapper.Process.Pid), r.Dir)
	r.guard.Stdin, r.alive = in, out
	return r.guard.Start()
}

// Close kills the server and deletes its data.
func (r *RabbitMQ) Close() error {
	err := errors.Join(r.alive.Close(), r.guard.Wait())
	_ = r.mapper.Wait() // which was killed
	if r.server != nil {
		_ = r.server.Wait()
	}
	return err
}

// start runs the server and returns once it accepts connections. After a crash, the port
// mapper may still have the name of the old server, which makes the new one end at once.
func (r *RabbitMQ) start() (err error) {
	for range 10 {
		if err = r.launch(); err == nil {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

// launch runs the server. It returns once it accepts connections or has ended.
func (r *RabbitMQ) launch() error {
	for _, name := range []string{r.log(), r.pidFile()} {
		if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	output, err := os.Create(filepath.Join(r.Dir, "output"))
	if err != nil {
		return err
	}
	defer output.Close()
	server := r.command("rabbitmq-server")
	server.SysProcAttr = inGroup(r.mapper.Process.Pid)
	server.Stdout, server.Stderr = output, output // a buffer would need a goroutine until the server ends
	if err := server.Start(); err != nil {
		return err
	}
	for ; ; time.Sleep(50 * time.Millisecond) {
		log, _ := os.ReadFile(r.log())
		if bytes.Contains(log, []byte("Server startup complete")) {
			r.server = server
			return nil
		}
		if hasEnded(server.Process) {
			said, _ := os.ReadFile(output.Name())
			return fmt.Errorf("it does not start:\n%s%s", said, log)
		}
	}
}

// Start starts the server again, on the same port, after Stop, StopApp or Kill. It returns once
// the server accepts connections.
func (r *RabbitMQ) Start(t T) {
	t.Helper()
	if r.server != nil {
		r.Eval(t, "ok = rabbit:start().")
	} else if err := r.start(); err != nil {
		t.Fatalf("%v", err)
	}
}

// Stop stops the server as an administrator does.
func (r *RabbitMQ) Stop(t T) { t.Helper(); r.stop(t, syscall.SIGTERM) }

// StopApp is like Stop for clients and queues, but leaves Erlang running, as "rabbitmqctl stop_app"
// does. Start then takes a fraction of the time.
func (r *RabbitMQ) StopApp(t T) { t.Helper(); r.Eval(t, "ok = rabbit:stop().") }

// Kill stops the server as a crash does.
func (r *RabbitMQ) Kill(t T) { t.Helper(); r.stop(t, syscall.SIGKILL) }

// Freeze makes the server hang, with its connections open, until Thaw is called.
func (r *RabbitMQ) Freeze(t T) { t.Helper(); r.signal(t, sigStop) }

// Thaw ends Freeze.
func (r *RabbitMQ) Thaw(t T) { t.Helper(); r.signal(t, sigCont) }

// CPU returns the processor time that the server has used. Only Linux reports it.
func (r *RabbitMQ) CPU(t T) time.Duration {
	t.Helper()
	pid, err := os.ReadFile(r.pidFile())
	if err != nil {
		t.Fatalf("%v", err)
	}
	stat, err := os.ReadFile("/proc/" + strings.TrimSpace(string(pid)) + "/stat")
	if err != nil {
		t.Fatalf("%v", err)
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	var ticks int64
	for _, field := range fields[11:13] { // of the user and of the kernel
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			t.Fatalf("%v", err)
		}
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}

func (r *RabbitMQ) stop(t T, s syscall.Signal) {
	t.Helper()
	r.signal(t, s)
	_ = r.server.Wait() // the exit code depends on the signal
	r.server = nil
}

// signal sends a signal to the server itself, and not to the script that waits for it.
func (r *RabbitMQ) signal(t T, s syscall.Signal) {
	t.Helper()
	text, err := os.ReadFile(r.pidFile())
	if err != nil {
		t.Fatalf("%v", err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	var server *os.Process
	if err == nil {
		server, err = os.FindProcess(pid)
	}
	if err == nil {
		err = server.Signal(s)
	}
	if err != nil {
		t.Fatalf("signal %v to RabbitMQ: %v", s, err)
	}
}

// Eval runs Erlang code in the server, in a fraction of the time of rabbitmqctl, and returns
// the value of the last expression.
func (r *RabbitMQ) Eval(t T, code string) string {
	t.Helper()
	cookie, err := os.ReadFile(filepath.Join(r.Dir, ".erlang.cookie"))
	if err != nil {
		t.Fatalf("%v", err)
	}
	// Without -R all calls have one name, which the server refuses while it remembers the last call.
	cmd := r.command("erl_call", "-R", "-c", string(cookie), "-n", r.node(), "-e")
	cmd.Stdin = strings.NewReader(code + "\n")
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.HasPrefix(out, []byte("{ok, ")) {
		t.Fatalf("%s: %v\n%s", code, err, out)
	}
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(string(out)), "{ok, "), "}")
}

// FillMemory makes the server behave as if it had no memory left: it accepts no messages
// until FillMemory(t, false).
func (r *RabbitMQ) FillMemory(t T, full bool) {
	t.Helper()
	limit := "0.9"
	if full {
		limit = "0.00001"
	}
	r.Eval(t, "vm_memory_monitor:set_vm_memory_high_watermark("+limit+").")
}

// AddUser creates a user with a password, or changes the password. The user may configure,
// write and read what matches the patterns, in the default virtual host.
func (r *RabbitMQ) AddUser(t T, name, password, configure, write, read string) {
	t.Helper()
	r.Eval(t, fmt.Sprintf(`rabbit_auth_backend_internal:put_user(#{name => <<%q>>, password => <<%q>>, tags => <<>>}, <<"test">>),
		rabbit_auth_backend_internal:set_permissions(<<%q>>, <<"/">>, <<%q>>, <<%q>>, <<%q>>, <<"test">>).`,
		name, password, name, configure, write, read))
}

// DeleteQueue deletes a queue of the default virtual host, even if a program uses it.
func (r *RabbitMQ) DeleteQueue(t T, name string) {
	t.Helper()
	r.Eval(t, fmt.Sprintf(`{ok, Q} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<%q>>)),
		{ok, _} = rabbit_amqqueue:delete(Q, false, false, <<"test">>), deleted.`, name))
}

// URL returns the URL of a virtual host, which need not exist. "" is the default one.
func (r *RabbitMQ) URL(vhost string) string { return r.URLFor("guest:guest", vhost) }

// URLFor is like URL, for a user and password such as "guest:guest".
func (r *RabbitMQ) URLFor(user, vhost string) string {
	return fmt.Sprintf("amqp://%s@127.0.0.1:%s/%s", user, r.Port, vhost)
}
