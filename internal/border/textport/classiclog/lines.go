package classiclog

import (
	"bytes"
	"net"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"reparto/internal/text/clip"
	"reparto/internal/text/loopback"
)

// render returns the lines for an event, which may be none, and whether this role knows
// the event at all. The caller holds o.mu.
func (o *output) render(e event) (text string, known bool) {
	if o.role == LoadBalancer && e.isRepeated() {
		return "", true
	}
	switch {
	case o.role == Worker && e.message == "stopped": // the one line of a worker without its id
		return "\n[WORKER] Deteniendo worker...\n", true
	case o.role == Client && e.message == "summary":
		return o.summary(e), true
	case o.role == LoadBalancer && strings.HasPrefix(e.message, "listening for "):
		return o.listening(e)
	}
	lines, known := tables[o.role][e.message]
	if !known {
		return "", false
	}
	return o.prefixed(lines(o, e)), true
}

// prefixed ends each line with a line feed and puts the prefix before it, except before
// blank lines. No lines are "".
func (o *output) prefixed(lines string) string {
	if lines == "" {
		return ""
	}
	var b strings.Builder
	for line := range strings.SplitSeq(lines, "\n") {
		if line != "" {
			b.WriteString(o.prefix + line)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// tables maps each role's events to their lines, without prefixes. "" is no line: the old
// program was silent then.
var tables = [...]map[string]func(*output, event) string{
	LoadBalancer: {
		"worker connected": func(_ *output, e event) string { return "Worker conectado desde " + tuple(e.get("remote")) },
		"worker registered": func(_ *output, e event) string {
			return "Worker registrado: " + e.worker() + " desde " + tuple(e.get("remote"))
		},
		"malformed registration": func(_ *output, e event) string { return "Formato de registro inválido: " + e.received() },
		"worker disconnected":    func(_ *output, e event) string { return e.ifBroken("Worker " + e.worker() + " desconectado") },
		"worker left":            func(_ *output, e event) string { return e.ifBroken("Worker " + e.worker() + " desconectado") },
		"client connected":       func(_ *output, e event) string { return "Cliente conectado desde " + tuple(e.get("remote")) },
		"client disconnected": func(_ *output, e event) string {
			return e.ifBroken("Cliente " + tuple(e.get("remote")) + " desconectado")
		},
		"task received": func(_ *output, e event) string {
			return "Tarea recibida: " + e.task() + " de " + tuple(e.get("remote"))
		},
		"malformed message": func(_ *output, e event) string { return "Formato de mensaje inválido: " + e.received() },
		"task assigned":     func(_ *output, e event) string { return "Tarea " + e.task() + " asignada a worker " + e.worker() },
		"result received":   func(_ *output, e event) string { return "Resultado recibido para tarea " + e.task() },
		"result sent":       func(_ *output, e event) string { return "Resultado enviado al cliente para tarea " + e.task() },
		"result without client": func(*output, event) string {
			return "No se pudo enviar resultado: cliente desconectado"
		},
		"result without task": func(_ *output, e event) string {
			return "Resultado recibido para tarea " + e.task() + "\nNo se encontró cliente para tarea " + e.task()
		},
		"no worker available": func(_ *output, e event) string { return "No hay workers disponibles para tarea " + e.task() },
		"stopping":            (*output).stop,
	},
	Worker: {
		"connected":   func(_ *output, e event) string { return "Conectado al balanceador en " + e.get("address") },
		"registering": func(*output, event) string { return "Registrado como disponible" },
		"registered": func(o *output, _ event) string {
			o.registered++
			return "Registro confirmado por balanceador"
		},
		"registration refused": func(_ *output, e event) string { return "Error en registro: " + e.networkError() },
		"ready":                func(*output, event) string { return "Listo para procesar tareas" },
		"task begun":           func(_ *output, e event) string { return "Tarea recibida: " + e.task() + ", datos: " + e.get("payload") },
		"sum computed": func(_ *output, e event) string {
			return "Tarea procesada: suma de " + e.get("numbers") + " = " + e.get("result")
		},
		"result sent":    func(_ *output, e event) string { return "Resultado enviado para tarea " + e.task() },
		"handler failed": func(_ *output, e event) string { return "Error procesando tarea: " + e.get("error") },
		"no connection":  func(_ *output, e event) string { return "Error al conectar: " + e.networkError() },
		"connection lost": func(o *output, e event) string {
			if e.isEndOfInput() {
				return o.leave()
			}
			return "Conexión cerrada: " + e.networkError() + "\n" + o.leave()
		},
		"the balancer is stopping": func(o *output, _ event) string { return o.leave() },
		"disconnected":             func(o *output, _ event) string { return o.leave() },
	},
	Client: {
		"connected":  func(_ *output, e event) string { return "Conectado al balanceador en " + e.get("address") },
		"submitting": func(*output, event) string { return "\nEnviando tareas al servidor..." },
		"task sent":  func(_ *output, e event) string { return "Enviando tarea " + e.task() + ": " + e.get("payload") },
		"result received": func(_ *output, e event) string {
			return "Resultado recibido para tarea " + e.task() + ": " + e.get("result") + "\n"
		},
		"connection lost": func(_ *output, e event) string { return "Error en comunicación: " + e.networkError() + "\n" },
		"interrupted":     func(*output, event) string { return "\nInterrumpido por usuario" },
		"disconnected":    func(*output, event) string { return "Desconectado" },
		"no connection": func(_ *output, e event) string {
			return "Error al conectar: " + e.networkError() + "\nNo se pudo conectar al balanceador. Asegúrese de que esté corriendo."
		},
	},
}

// stop returns the line for a balancer that stops. Its text ports log the event too.
func (o *output) stop(event) string {
	if o.stopping {
		return ""
	}
	o.stopping = true
	return "\nDeteniendo balanceador..."
}

// leave returns the line for the end of a worker's registration, if it had one.
func (o *output) leave() string {
	if o.registered == 0 {
		return ""
	}
	o.registered--
	return "Desconectado"
}

// ifBroken returns line if the event has an error. The old balancer printed nothing for a
// peer that closed its connection in good order.
func (e event) ifBroken(line string) string {
	if !e.has("error") {
		return ""
	}
	return line
}

// listening returns the line for a port. The first port also gets the line that the
// balancer has started.
func (o *output) listening(e event) (string, bool) {
	host, port, err := net.SplitHostPort(e.get("address"))
	if err != nil {
		host, port = e.get("address"), e.get("address")
	}
	if loopback.IsHost(host) {
		host = "localhost"
	}
	line := ""
	switch e.message {
	case "listening for clients":
		line = "Escuchando clientes en puerto " + port
	case "listening for workers":
		line = "Escuchando workers en puerto " + port
	default:
		return "", false
	}
	text := o.prefix + line + "\n"
	if !o.started {
		o.started = true
		text = o.prefix + "Iniciado en " + host + "\n" + text
	}
	return text, true
}

// summary lists the results of a client's run in the order of their tasks. The
// attribute omitted is the number of results missing from the attribute results.
func (o *output) summary(e event) string {
	var b strings.Builder
	b.WriteString("\n" + o.prefix + "Resumen de resultados:\n")
	for i, r := range e.list("results") {
		b.WriteString("  Tarea " + strconv.Itoa(i+1) + ": " + printable(r) + "\n")
	}
	if n := e.get("omitted"); n != "" && n != "0" {
		b.WriteString("  (y " + n + " más)\n")
	}
	return b.String()
}

// maxLine is the maximum number of bytes printed of a line that could not be parsed: the
// old balancer read no more.
const maxLine = 1024

// received returns the line that a peer sent, with its line feed if it had one: the old
// balancer printed that too.
func (e event) received() string {
	for _, a := range e.attrs {
		if line, ok := a.Value.Any().([]byte); ok && a.Key == "line" {
			text := start(printable(string(bytes.TrimRight(line, "\r\n"))))
			if bytes.HasSuffix(line, []byte("\n")) {
				text += "\n"
			}
			return text
		}
	}
	return ""
}

// start returns the first maxLine bytes of s, without a broken character at the end.
func start(s string) string {
	if len(s) <= maxLine {
		return s
	}
	return clip.Valid(s, maxLine) + "…"
}

func (e event) task() string {
	id := e.get("task_id")
	if own, ok := textTaskID(id); ok {
		return own
	}
	return ShortTaskID(id)
}

func (e event) worker() string {
	id := e.get("worker_id")
	if id == "" {
		return "None" // it has not registered
	}
	if own, ok := textWorkerID(id); ok {
		return own
	}
	return id
}

// tuple formats an address as Python prints it: ('127.0.0.1', 40112). For IPv6 it adds
// flow and scope.
func tuple(remote string) string {
	host, port, err := net.SplitHostPort(remote)
	if err != nil {
		return "('" + remote + "', 0)"
	}
	if ip := net.ParseIP(host); ip != nil && ip.To4() == nil {
		return "('" + host + "', " + port + ", 0, 0)"
	}
	return "('" + host + "', " + port + ")"
}

// printable escapes characters that can't be printed, so that a payload can neither
// control a terminal nor forge a log line.
func printable(s string) string {
	clean := func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }
	if strings.IndexFunc(s, clean) < 0 {
		return s
	}
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], "\uFFFD"):
			b.WriteString(`\x` + strconv.FormatUint(uint64(s[i]), 16))
		case r != utf8.RuneError && clean(r):
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
