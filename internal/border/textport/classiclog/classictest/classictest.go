// Package classictest compares what a load balancer prints with the old one's output,
// line by line, while text clients and workers connect, misbehave and disconnect. Only
// tests import it.
package classictest

import (
	"bufio"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"
)

// maxWait is longer than any wait in these tests.
const maxWait = time.Minute

// prefix begins each line of the output that is not empty.
const prefix = "[LOAD BALANCER] "

// T has the methods of *testing.T that this package uses.
type T interface {
	Helper()
	Cleanup(f func())
	Errorf(format string, args ...any)
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// LoadBalancer plays a whole scenario with a load balancer that has just been started
// with --log classic. output returns what it has written to standard output so far; stop
// asks it to stop and blocks until it has ended.
func LoadBalancer(t T, output func() string, stop func()) {
	p := &play{t: t, output: output}
	clients := p.port("Escuchando clientes en puerto")
	workers := p.port("Escuchando workers en puerto")
	p.wants("Iniciado en localhost\nEscuchando clientes en puerto %s\nEscuchando workers en puerto %s", clients, workers)

	w := p.dial(workers)
	p.wants("Worker conectado desde %s", w)
	w.send("REGISTER|worker_abc123\n")
	p.wants("Worker registrado: worker_abc123 desde %s", w)
	w.receives("ACK|worker_abc123\n")

	c := p.dial(clients)
	p.wants("Cliente conectado desde %s", c)
	c.send("TASK|task_xyz789|1,2\n")
	p.wants("Tarea recibida: task_xyz789 de %s", c)
	p.allows("No hay workers disponibles para tarea task_xyz789") // a worker gets its ACK before it can get a task
	p.wants("Tarea task_xyz789 asignada a worker worker_abc123")
	w.receives("ASSIGN_TASK|task_xyz789|1,2\n")
	w.send("TASK_RESULT|task_xyz789|3\n")
	p.wants("Resultado recibido para tarea task_xyz789\nResultado enviado al cliente para tarea task_xyz789")
	c.receives("RESULT|task_xyz789|3\n")
	c.send("HELLO|x\n")
	p.wants("Formato de mensaje inválido: HELLO|x\n")

	c.send("TASK|task_00000001|4\n")
	p.wants("Tarea recibida: task_00000001 de %s\nTarea task_00000001 asignada a worker worker_abc123", c)
	c.reset()
	p.wants("Cliente %s desconectado", c)
	w.receives("ASSIGN_TASK|task_00000001|4\n")
	w.send("TASK_RESULT|task_00000001|4\n")
	p.wants("Resultado recibido para tarea task_00000001\nNo se pudo enviar resultado: cliente desconectado")
	w.send("TASK_RESULT|task_00000001|4\n")
	p.wants("Resultado recibido para tarea task_00000001\nNo se encontró cliente para tarea task_00000001")
	w.reset()
	p.wants("Worker worker_abc123 desconectado")

	w = p.dial(workers)
	p.wants("Worker conectado desde %s", w)
	w.send("REGISTER|a|b\n")
	p.wants("Formato de registro inválido: REGISTER|a|b\n")
	w.receives("")
	w = p.dial(workers)
	p.wants("Worker conectado desde %s", w)
	w.reset()
	p.wants("Worker None desconectado")

	stop()
	p.wants("\nDeteniendo balanceador...")
	if got := output(); got != p.expected {
		t.Errorf("it shows\n%s\nand not\n%s", got, p.expected)
	}
}

// play is a scenario in progress.
type play struct {
	t        T
	output   func() string
	expected string
}

// wants appends lines without their prefix to the expected output, and waits until the
// program has written them.
func (p *play) wants(format string, args ...any) {
	p.t.Helper()
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		if line != "" {
			line = prefix + line
		}
		p.expected += line + "\n"
	}
	if got := p.outputOf(len(p.expected)); !strings.HasPrefix(got, p.expected) {
		p.t.Fatalf("it shows\n%s\nand not\n%s", got, p.expected)
	}
}

// allows waits for the next line, and appends it to the expected output if it is the given one.
func (p *play) allows(line string) {
	with := p.expected + prefix + line + "\n"
	if strings.HasPrefix(p.outputOf(len(p.expected)+1), with) { // each line is written at once
		p.expected = with
	}
}

// outputOf returns the output once it has at least so many bytes, or after maxWait.
func (p *play) outputOf(size int) string {
	for deadline := time.Now().Add(maxWait); len(p.output()) < size && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
	return p.output()
}

// port waits for the line that names a port, and returns the port.
func (p *play) port(line string) string {
	p.t.Helper()
	pattern := regexp.MustCompile(regexp.QuoteMeta(line) + ` (\d+)\n`)
	for deadline := time.Now().Add(maxWait); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if found := pattern.FindStringSubmatch(p.output()); found != nil {
			return found[1]
		}
	}
	p.t.Fatalf("no line %q in\n%s", line, p.output())
	return ""
}

// peer is a text client or worker.
type peer struct {
	t    T
	conn *net.TCPConn
	in   *bufio.Reader
}

func (p *play) dial(port string) *peer {
	p.t.Helper()
	conn, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(maxWait))
	return &peer{t: p.t, conn: conn.(*net.TCPConn), in: bufio.NewReader(conn)}
}

// String returns the peer's address as Python prints it.
func (p *peer) String() string {
	return fmt.Sprintf("('127.0.0.1', %d)", p.conn.LocalAddr().(*net.TCPAddr).Port)
}

func (p *peer) send(line string) {
	p.t.Helper()
	if _, err := p.conn.Write([]byte(line)); err != nil {
		p.t.Fatal(err)
	}
}

// receives fails the test unless the next line is want; "" is the end of the connection.
func (p *peer) receives(want string) {
	p.t.Helper()
	if got, err := p.in.ReadString('\n'); got != want || (err != nil) != (want == "") {
		p.t.Fatalf("received %q, %v; want %q", got, err, want)
	}
}

// reset breaks the connection, as a killed program with unread input does.
func (p *peer) reset() {
	_ = p.conn.SetLinger(0) // fails only on a closed connection
	_ = p.conn.Close()
}
