package classiclog

import (
	"bytes"
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// play logs events to a handler and returns what the handler writes.
func play(o Options, say func(*slog.Logger)) string {
	var b bytes.Buffer
	say(slog.New(New(&b, o)))
	return testkit.LinuxErrnos(b.String())
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if want = strings.TrimPrefix(want, "\n"); got != want {
		t.Errorf("the terminal shows\n%s\nand not\n%s", got, want)
	}
}

func TestLoadBalancer_Events_AreOldLines(t *testing.T) {
	reset := errors.New("read: connection reset by peer")
	expect(t, play(Options{}, func(log *slog.Logger) {
		log.Info("listening for clients", "address", "127.0.0.1:8888")
		log.Info("listening for workers", "address", "127.0.0.1:8889")
		log.Debug("worker connected", "remote", "127.0.0.1:40112")
		log.Info("worker registered", "worker_id", "worker_abc123", "remote", "127.0.0.1:40112")
		conn := log.With("remote", "127.0.0.1:40114")
		conn.Debug("client connected")
		conn.Debug("task received", "task_id", "task_xyz789", "balancer_task_id", "text.0a1b2c3d.1.1.task_xyz789")
		log.Debug("task assigned", "task_id", "task_xyz789", "worker_id", "worker_abc123", "attempt", 1)
		log.Debug("result received", "task_id", "task_xyz789")
		log.Debug("result sent", "task_id", "task_xyz789")
		conn.Warn("malformed message", "line", Data("HELLO|x\r\n"), "problem", "unknown kind")
		conn.Warn("malformed message", "line", Data("HELLO|x"), "problem", "unknown kind")
		conn.Warn("malformed registration", "line", Data("REGISTER|a|b\n"), "problem", "three fields")
		log.Debug("no worker available", "task_id", "task_xyz789")
		log.Warn("result without task", "task_id", "task_xyz789")
		log.Debug("result without client", "task_id", "task_xyz789")
		conn.Debug("client disconnected")
		conn.Debug("client disconnected", "error", reset)
		log.Info("worker disconnected", "worker_id", "worker_abc123")
		log.Info("worker disconnected", "worker_id", "worker_abc123", "error", reset)
		log.Debug("worker disconnected", "error", reset)
		log.Info("worker left", "worker_id", "w")
		log.Warn("worker left", "worker_id", "w", "error", "silent")
		log.Info("stopping", "within", 30)
		log.Debug("stopping", "within", 30)
	}), `
[LOAD BALANCER] Iniciado en localhost
[LOAD BALANCER] Escuchando clientes en puerto 8888
[LOAD BALANCER] Escuchando workers en puerto 8889
[LOAD BALANCER] Worker conectado desde ('127.0.0.1', 40112)
[LOAD BALANCER] Worker registrado: worker_abc123 desde ('127.0.0.1', 40112)
[LOAD BALANCER] Cliente conectado desde ('127.0.0.1', 40114)
[LOAD BALANCER] Tarea recibida: task_xyz789 de ('127.0.0.1', 40114)
[LOAD BALANCER] Tarea task_xyz789 asignada a worker worker_abc123
[LOAD BALANCER] Resultado recibido para tarea task_xyz789
[LOAD BALANCER] Resultado enviado al cliente para tarea task_xyz789
[LOAD BALANCER] Formato de mensaje inválido: HELLO|x

[LOAD BALANCER] Formato de mensaje inválido: HELLO|x
[LOAD BALANCER] Formato de registro inválido: REGISTER|a|b

[LOAD BALANCER] No hay workers disponibles para tarea task_xyz789
[LOAD BALANCER] Resultado recibido para tarea task_xyz789
[LOAD BALANCER] No se encontró cliente para tarea task_xyz789
[LOAD BALANCER] No se pudo enviar resultado: cliente desconectado
[LOAD BALANCER] Cliente ('127.0.0.1', 40114) desconectado
[LOAD BALANCER] Worker worker_abc123 desconectado
[LOAD BALANCER] Worker None desconectado
[LOAD BALANCER] Worker w desconectado

[LOAD BALANCER] Deteniendo balanceador...
`)
}

func TestWorker_Events_AreOldLines(t *testing.T) {
	expect(t, play(Options{Role: Worker, WorkerID: "worker_abc123"}, func(log *slog.Logger) {
		log = log.With("worker_id", "worker_abc123")
		log.Info("connected", "address", "localhost:8889")
		log.Debug("registering")
		log.Info("registered", "session_id", "s")
		log.Debug("ready")
		log.Debug("task received", "task_id", "task_xyz789", "function", "sum", "payload_bytes", 9)
		log.Debug("task begun", "task_id", "task_xyz789", "payload", Data("1,2,3,4,5"))
		log.Debug("sum computed", "task_id", "task_xyz789", "numbers", Data("[1, 2, 3, 4, 5]"), "result", Data("15"))
		log.Debug("result sent", "task_id", "task_xyz789")
		log.Debug("task failed", "task_id", "t", "reason", "HANDLER_ERROR")
		log.Debug("handler failed", "task_id", "t", "error", errors.New("invalid literal for int() with base 10: 'abc'"))
		log.Info("disconnected")
		log.Info("stopped")
	}), `
[WORKER worker_abc123] Conectado al balanceador en localhost:8889
[WORKER worker_abc123] Registrado como disponible
[WORKER worker_abc123] Registro confirmado por balanceador
[WORKER worker_abc123] Listo para procesar tareas
[WORKER worker_abc123] Tarea recibida: task_xyz789, datos: 1,2,3,4,5
[WORKER worker_abc123] Tarea procesada: suma de [1, 2, 3, 4, 5] = 15
[WORKER worker_abc123] Resultado enviado para tarea task_xyz789
[WORKER worker_abc123] Error procesando tarea: invalid literal for int() with base 10: 'abc'
[WORKER worker_abc123] Desconectado

[WORKER] Deteniendo worker...
`)
}

// Each registration ends with one line, and a worker that never registered has none.
func TestWorker_ConnectionFaults_AreOldLines(t *testing.T) {
	dialling := errors.New(`rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"`)
	expect(t, play(Options{Role: Worker, WorkerID: "w"}, func(log *slog.Logger) {
		log.Warn("no connection", "error", dialling)
		log.Info("registered")
		log.Warn("connection lost", "error", errors.New("rpc error: code = Unavailable desc = error reading from server: EOF"))
		log.Info("registered")
		log.Warn("connection lost", "error", errors.New("rpc error: code = Unavailable desc = read: connection reset by peer"))
		log.Info("registered")
		log.Info("the balancer is stopping")
		log.Warn("no connection", "error", errors.New("lookup nowhere: no such host"))
		log.Warn("no connection", "error", errors.New("rpc error: code = Internal desc = odd"))
		log.Info("disconnected")
		log.Error("registration refused", "error", "no")
	}), `
[WORKER w] Error al conectar: [Errno 111] Connection refused
[WORKER w] Registro confirmado por balanceador
[WORKER w] Desconectado
[WORKER w] Registro confirmado por balanceador
[WORKER w] Conexión cerrada: [Errno 104] Connection reset by peer
[WORKER w] Desconectado
[WORKER w] Registro confirmado por balanceador
[WORKER w] Desconectado
[WORKER w] Error al conectar: [Errno -2] Name or service not known
[WORKER w] Error al conectar: odd
[WORKER w] Error en registro: no
`)
}

func TestClient_Events_AreOldLines(t *testing.T) {
	expect(t, play(Options{Role: Client}, func(log *slog.Logger) {
		log.Debug("connected", "address", "localhost:8888")
		log.Debug("submitting")
		log.Debug("task sent", "task_id", "task_xyz789", "payload", Data("1,2,3,4,5"))
		log.Debug("result received", "task_id", "task_xyz789", "result", Data("15"))
		log.Debug("summary", "results", []string{"15", "ERROR: no"}, "omitted", 0)
		log.Debug("disconnected")
		log.Debug("summary", "results", []string{"15"}, "omitted", 2)
		log.Debug("connection lost", "error", syscall.EPIPE)
		log.Debug("interrupted")
		log.Error("no connection", "error", syscall.ECONNREFUSED)
	}), `
[CLIENT] Conectado al balanceador en localhost:8888

[CLIENT] Enviando tareas al servidor...
[CLIENT] Enviando tarea task_xyz789: 1,2,3,4,5
[CLIENT] Resultado recibido para tarea task_xyz789: 15


[CLIENT] Resumen de resultados:
  Tarea 1: 15
  Tarea 2: ERROR: no
[CLIENT] Desconectado

[CLIENT] Resumen de resultados:
  Tarea 1: 15
  (y 2 más)
[CLIENT] Error en comunicación: [Errno 32] Broken pipe


[CLIENT] Interrumpido por usuario
[CLIENT] Error al conectar: [Errno 111] Connection refused
[CLIENT] No se pudo conectar al balanceador. Asegúrese de que esté corriendo.
`)
}

// Records without an old line leave the terminal's lines alone: warnings go to the other
// handler, with their attributes and groups.
func TestOtherRecords_FromWarnOn_GoToOther(t *testing.T) {
	var other bytes.Buffer
	o := Options{Other: slog.NewTextHandler(&other, &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})}
	expect(t, play(o, func(log *slog.Logger) {
		log.Info("queue is half full")
		log.WithGroup("q").With("limit", 5).Warn("queue is full", "function", "sum")
		log.Debug("result received", "task_id", "t")
	}), "[LOAD BALANCER] Resultado recibido para tarea t\n")
	expect(t, other.String(), "level=WARN msg=\"queue is full\" q.limit=5 q.function=sum\n")
	expect(t, play(Options{}, func(log *slog.Logger) { log.Warn("queue is full") }), "")
}

func TestNewTaskID_Handler_PrintsEightDigits(t *testing.T) {
	id := NewTaskID()
	got := play(Options{}, func(log *slog.Logger) { log.Debug("result sent", "task_id", id) })
	if !regexp.MustCompile(`para tarea task_[0-9a-f]{8}\n$`).MatchString(got) || !strings.HasPrefix(id, ShortTaskID(id)+".") || id == NewTaskID() {
		t.Errorf("%s is printed as %q", id, got)
	}
	for _, other := range []string{"", "task_0123abcd", "task_0123abcd.0", "task_0123abcd." + strings.Repeat("x", 24), "tusk_0123abcd." + strings.Repeat("0", 24)} {
		if got := ShortTaskID(other); got != other {
			t.Errorf("%q is shortened to %q", other, got)
		}
	}
}

// The adapter logs an event of a text client or worker with the ids that the peer
// chose. The balancer also logs it, with the adapter's ids.
func TestLog_AdapterIDs_AreShownAsPeersChoseThem(t *testing.T) {
	const task, worker = "text.0a1b2c3d.12.345.task_x.y", "w_1@127.0.0.1:5.0a1b2c3d.7"
	expect(t, play(Options{}, func(log *slog.Logger) {
		log.Debug("task received", "task_id", task, "remote", "pipe")
		// For a text worker, the adapter's events are shown, with the peers' ids.
		log.Debug("task assigned", "task_id", task, "worker_id", worker)
		log.Debug("task assigned", "task_id", "task_x.y", "worker_id", "w@1", "balancer_task_id", task)
		log.Debug("result received", "task_id", task, "worker_id", worker)
		// For any other worker, the balancer's events are shown.
		log.Debug("task assigned", "task_id", task, "worker_id", "grpc-1")
		log.Debug("result received", "task_id", task, "worker_id", "grpc-1")
		log.Debug("result sent", "task_id", task)
		log.Info("worker registered", "worker_id", worker, "remote", "pipe")
		// These ids only look like the adapter's.
		log.Debug("result sent", "task_id", "text.0a1b2c3d.12.x.y")
		log.Info("worker registered", "worker_id", "me@host.example", "remote", "[::1]:7")
	}), `
[LOAD BALANCER] Tarea task_x.y asignada a worker w@1
[LOAD BALANCER] Tarea task_x.y asignada a worker grpc-1
[LOAD BALANCER] Resultado recibido para tarea task_x.y
[LOAD BALANCER] Resultado enviado al cliente para tarea text.0a1b2c3d.12.x.y
[LOAD BALANCER] Worker registrado: me@host.example desde ('::1', 7, 0, 0)
`)
}

func TestLog_ControlCharacters_AreEscaped(t *testing.T) {
	got := play(Options{Role: Worker, WorkerID: "w"}, func(log *slog.Logger) {
		log.Debug("task begun", "task_id", "t", "payload", "1\n[WORKER w] Desconectado\x1b[2J\xff\uFFFDñ")
	})
	expect(t, got, "[WORKER w] Tarea recibida: t, datos: 1\\n[WORKER w] Desconectado\\x1b[2J\\xff\uFFFDñ\n")
}

func TestLog_Host_IsShownUnlessLoopback(t *testing.T) {
	for address, want := range map[string]string{"[::1]:1": "localhost", "10.0.0.7:1": "10.0.0.7", "[::]:1": "::", "odd": "odd"} {
		got := play(Options{}, func(log *slog.Logger) { log.Info("listening for workers", "address", address) })
		if !strings.HasPrefix(got, "[LOAD BALANCER] Iniciado en "+want+"\n") {
			t.Errorf("%s becomes %q", address, got)
		}
	}
}

func TestData_OtherHandlers_LogSize(t *testing.T) {
	var b bytes.Buffer
	slog.New(slog.NewTextHandler(&b, nil)).Info("m", "payload", Data("secret"))
	slog.New(slog.NewJSONHandler(&b, nil)).Info("m", "payload", Data("secret"))
	if got := b.String(); strings.Contains(got, "secret") || strings.Count(got, "6 bytes") != 2 {
		t.Errorf("logged %s", got)
	}
}
