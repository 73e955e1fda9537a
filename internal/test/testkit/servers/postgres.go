package servers

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"reparto/internal/test/testkit/freeport"
	"reparto/internal/test/testkit/kept"
	_ "reparto/internal/test/testkit/systempath" // the servers run sh and other programs of the system
)

// Postgres is a PostgreSQL server on 127.0.0.1, and on a Unix socket in Dir. Its user
// reparto is a superuser without a password.
//
// The server survives a crash of its own but not one of the machine, since it does not
// wait for the disk. Benchmarks must set fsync to on.
type Postgres struct {
	Dir  string // contains the data, the log and the socket
	Port string

	bin       string   // directory of PostgreSQL's programs
	version   int      // major version of the server
	as        []string // command that runs a program as an unprivileged user; empty if this process is one
	databases atomic.Int64

	guard *exec.Cmd // stops the server once alive is closed, also by the end of this process
	alive io.Closer
}

// shared is the server of SharedPostgres.
var shared struct {
	sync.Mutex
	server *Postgres
	err    error
}

// SharedPostgres returns the server that all tests of this process share. The first call
// starts it, which takes seconds; it ends with the process. Tests must not stop it. It
// may be called concurrently.
func SharedPostgres(t T) *Postgres {
	t.Helper()
	needPostgres(t)
	shared.Lock()
	defer shared.Unlock()
	if shared.server == nil && shared.err == nil {
		shared.server, shared.err = StartPostgres()
	}
	if shared.err != nil {
		t.Fatalf("%v", shared.err)
	}
	return shared.server
}

// NewPostgres starts a server for one test, which takes seconds, and stops it when the
// test ends.
func NewPostgres(t T) *Postgres {
	t.Helper()
	return newPostgres(t, (*Postgres).init)
}

func newPostgres(t T, fill func(*Postgres) error) *Postgres {
	t.Helper()
	needPostgres(t)
	p, err := startPostgres(fill)
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// init creates the data of a new server.
func (p *Postgres) init() error {
	if err := p.initdb(); err != nil {
		return err
	}
	// On the command line, this would override ALTER SYSTEM.
	return os.WriteFile(filepath.Join(p.data(), "postgresql.auto.conf"), []byte("fsync = off\n"), 0o600)
}

// initdb runs that program, or unpacks what it has written before, in a tenth of the time.
func (p *Postgres) initdb() error {
	args := []string{"-D", "data", "-A", "trust", "-U", "reparto", "--no-sync", "--locale=C", "-E", "UTF8"}
	server, err := os.Stat(filepath.Join(p.bin, "postgres"))
	if err != nil {
		return err
	}
	archive := filepath.Join(p.Dir, fmt.Sprintf("initdb-%.8x.tar", sha256.Sum256(fmt.Append(nil, p.bin, server.ModTime().Unix(), args))))
	defer func() { _ = os.Remove(archive) }()
	if kept.Get(archive) {
		return errors.Join(os.Chmod(archive, 0o644), p.run("sh", "-c", `tar -xf "$0"`, archive))
	}
	if err := p.run("initdb", args...); err != nil {
		return err
	}
	if p.run("sh", "-c", `tar -cf "$0" data`, archive) == nil {
		kept.Put(archive)
	}
	return nil
}

// needPostgres skips the test if PostgreSQL is not installed.
func needPostgres(t T) {
	t.Helper()
	if postgresPrograms() == "" {
		missing(t, "postgres")
	}
}

// postgresPrograms returns the directory of PostgreSQL's programs, or "". Debian does not
// put it on the PATH.
func postgresPrograms() string {
	if runtime.GOOS == "windows" {
		return "" // this package needs sh to run the server
	}
	if path, err := exec.LookPath("initdb"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil {
			return filepath.Dir(path)
		}
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		return ""
	}
	slices.SortFunc(found, func(a, b string) int { return len(a) - len(b) }) // 9.6 before 15
	return filepath.Dir(found[len(found)-1])
}

// StartPostgres starts a server, which takes seconds. It has an empty database
// "postgres". Close stops it; so does the end of this process.
func StartPostgres() (*Postgres, error) { return startPostgres((*Postgres).init) }

// StartCountingPostgres is like StartPostgres, for a server in which the extension pg_stat_statements works.
func StartCountingPostgres() (*Postgres, error) {
	return startPostgres(func(p *Postgres) error {
		const settings = "shared_preload_libraries = pg_stat_statements\nfsync = off\n"
		if err := p.initdb(); err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(p.data(), "postgresql.auto.conf"), []byte(settings), 0o600)
	})
}

// startPostgres starts a server after fill has created its data.
func startPostgres(fill func(*Postgres) error) (p *Postgres, err error) {
	bin := postgresPrograms()
	if bin == "" {
		return nil, fmt.Errorf("PostgreSQL is %w", ErrNotInstalled)
	}
	dir, err := scratchDir("reparto-pg-")
	if err != nil {
		return nil, err
	}
	p = &Postgres{bin: bin, Dir: dir}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("start PostgreSQL: %w", err), os.RemoveAll(dir))
		}
	}()
	if os.Getuid() == 0 { // which PostgreSQL refuses
		p.as = []string{"setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"}
		if err = giveTo("postgres", p.Dir); err != nil {
			return nil, err
		}
	}
	if err = fill(p); err != nil {
		return nil, err
	}
	version, err := os.ReadFile(filepath.Join(p.data(), "PG_VERSION"))
	if err != nil {
		return nil, err
	}
	if p.version, err = strconv.Atoi(strings.TrimSpace(string(version))); err != nil {
		return nil, err
	}
	for range 3 { // another process may have taken the port meanwhile
		var address string
		if address, err = freeport.Find(); err != nil {
			return nil, err
		}
		if _, p.Port, err = net.SplitHostPort(address); err != nil {
			return nil, err
		}
		if err = p.start(); err == nil {
			return p, p.watch()
		}
	}
	return nil, err
}

func (p *Postgres) data() string { return filepath.Join(p.Dir, "data") }

// command returns a command that runs one of PostgreSQL's programs, or sh.
func (p *Postgres) command(program string, args ...string) *exec.Cmd {
	if program != "sh" {
		program = filepath.Join(p.bin, program)
	}
	line := append(append(slices.Clone(p.as), program), args...)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = p.Dir
	return cmd
}

func (p *Postgres) run(program string, args ...string) error {
	if out, err := p.command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return nil
}

// watch starts a process that stops the server and deletes its directory when p.alive is
// closed. The system closes it if this process ends in any way.
func (p *Postgres) watch() error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	p.guard = p.command("sh", "-c", `trap '' HUP INT TERM; read _; "$1" stop -D "$2/data" -m immediate; rm -rf "$2"`,
		"sh", filepath.Join(p.bin, "pg_ctl"), p.Dir)
	p.guard.Stdin, p.alive = r, w
	return p.guard.Start()
}

// Close stops the server and deletes its data.
func (p *Postgres) Close() error {
	return errors.Join(p.alive.Close(), p.guard.Wait())
}

func (p *Postgres) start() error {
	err := p.run("pg_ctl", "start", "-w", "-t", "120", "-D", p.data(), "-l", filepath.Join(p.Dir, "log"),
		"-o", fmt.Sprintf("-p %s -c listen_addresses=127.0.0.1 -c unix_socket_directories='%s' -c max_connections=200", p.Port, p.Dir))
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(p.Dir, "log"))
		return fmt.Errorf("%w%s", err, log)
	}
	return nil
}

// Start starts the server again, on the same port, after Stop or Kill. It returns once
// the server accepts connections.
func (p *Postgres) Start(t T) {
	t.Helper()
	if err := p.start(); err != nil {
		t.Fatalf("%v", err)
	}
}

// Stop stops the server as an administrator does: connections are closed, and
// transactions that are not committed are lost.
func (p *Postgres) Stop(t T) { t.Helper(); p.stop(t, "fast") }

// Kill stops the server as a crash does. It recovers at the next Start.
func (p *Postgres) Kill(t T) { t.Helper(); p.stop(t, "immediate") }

func (p *Postgres) stop(t T, mode string) {
	t.Helper()
	if err := p.run("pg_ctl", "stop", "-w", "-t", "120", "-D", p.data(), "-m", mode); err != nil {
		t.Fatalf("%v", err)
	}
}

// Database creates an empty database and returns its URL. The database is deleted when
// the test ends.
func (p *Postgres) Database(t T) (url string) { t.Helper(); return p.Copy(t, "template1") }

// Copy is like Database, with the content of another database, which must not be in use.
func (p *Postgres) Copy(t T, template string) (url string) {
	t.Helper()
	name := fmt.Sprint("test", p.databases.Add(1))
	create := fmt.Sprintf("CREATE DATABASE %s TEMPLATE %q", name, template)
	if p.version >= 15 { // by default it copies through the log, at three times the cost
		create += " STRATEGY file_copy"
	}
	if err := p.administer(create); err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() { // fails if the test has stopped the server; then the data is deleted later
		_ = p.administer("DROP DATABASE " + name + " WITH (FORCE)")
	})
	return p.URL(name)
}

// administer runs a statement in the database "postgres", without the cost of starting a program.
func (p *Postgres) administer(statement string) error {
	ctx := context.Background()
	conn, err := pgconn.Connect(ctx, fmt.Sprintf("host='%s' port=%s user=reparto dbname=postgres", p.Dir, p.Port))
	if err != nil {
		return err
	}
	return errors.Join(conn.Exec(ctx, statement).Close(), conn.Close(ctx))
}

// URL returns the URL of a database, which need not exist.
func (p *Postgres) URL(database string) string {
	return fmt.Sprintf("postgres://reparto@127.0.0.1:%s/%s?sslmode=disable", p.Port, database)
}
