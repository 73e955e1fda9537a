package commands

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"

	"reparto/internal/cli"
	"reparto/worker"
)

// withoutIDs replaces the random ids of tasks.
func withoutIDs(output string) string {
	return regexp.MustCompile(`\btask_[0-9a-f]{8}\b`).ReplaceAllString(output, "task_ID")
}

func TestSubmit_LogClassic_PrintsWhatTheOldClientDid(t *testing.T) {
	b := startBalancer(t, nil)
	code, out, errs := submit(t, b, "", "--log", "classic", "sum", "1,2,3,4,5", "x", "10,20,30")
	want := `[CLIENT] Conectado al balanceador en ` + b.address + `

[CLIENT] Enviando tareas al servidor...
[CLIENT] Enviando tarea task_ID: 1,2,3,4,5
[CLIENT] Resultado recibido para tarea task_ID: 15

[CLIENT] Enviando tarea task_ID: x
[CLIENT] Resultado recibido para tarea task_ID: ERROR: invalid literal for int() with base 10: 'x'

[CLIENT] Enviando tarea task_ID: 10,20,30
[CLIENT] Resultado recibido para tarea task_ID: 60


[CLIENT] Resumen de resultados:
  Tarea 1: 15
  Tarea 2: ERROR: invalid literal for int() with base 10: 'x'
  Tarea 3: 60
[CLIENT] Desconectado
`
	if got := withoutIDs(out); code != cli.Failed || errs != "" || got != want {
		t.Errorf("exit code %d, stderr %q, stdout\n%s\nand not\n%s", code, errs, got, want)
	}
}

// The old client left empty results out of its summary.
func TestSubmit_LogClassicAndEmptyResult_IsNotInTheSummary(t *testing.T) {
	b := startBalancer(t, nil)
	_, out, _ := submit(t, b, "", "--log", "classic", "echo", "", "two")
	if want := "\n[CLIENT] Resumen de resultados:\n  Tarea 1: two\n[CLIENT] Desconectado\n"; !strings.HasSuffix(out, want) {
		t.Errorf("it shows\n%s\nwithout\n%s", out, want)
	}
}

func TestSubmit_LogClassicAndInterrupt_PrintsWhatTheOldClientDid(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	b := startBalancer(t, worker.Handlers{"hang": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		interrupt()
		<-ctx.Done()
		return nil, ctx.Err()
	}})
	var out, errs bytes.Buffer
	code := Run(ctx, []string{"submit", "-b", b.address, "--log", "classic", "hang", "x"}, strings.NewReader(""), &out, &errs)
	want := `[CLIENT] Conectado al balanceador en ` + b.address + `

[CLIENT] Enviando tareas al servidor...
[CLIENT] Enviando tarea task_ID: x

[CLIENT] Interrumpido por usuario
[CLIENT] Desconectado
`
	if got := withoutIDs(out.String()); code != cli.Interrupted || errs.Len() > 0 || got != want {
		t.Errorf("exit code %d, stderr %q, stdout\n%s\nand not\n%s", code, &errs, got, want)
	}
}

func TestSubmit_LogClassicAndLostBalancer_PrintsWhatTheOldClientDid(t *testing.T) {
	t.Parallel()
	// The client's last try may reach the port while the balancer is closing it, or afterwards.
	const reason = `\[Errno \d+\] Connection (reset by peer|refused)`
	for _, flag := range []string{"--idempotent", "--idempotent=false"} {
		var b *balancer
		hanging := make(chan struct{})
		b = startBalancer(t, worker.Handlers{"hang": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			close(hanging)
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		var stopping sync.WaitGroup
		ended := make(chan struct{})
		stopping.Go(func() {
			select {
			case <-hanging:
			case <-ended: // without a task; the output shows why
			}
			b.stop()
		})
		code, out, errs := submit(t, b, "", "--log", "classic", flag, "--connect-timeout", "1s", "hang", "x", "y")
		close(ended)
		stopping.Wait()
		want := `\[CLIENT\] Enviando tarea task_ID: x
\[CLIENT\] Error en comunicación: ` + reason + `


\[CLIENT\] Resumen de resultados:
\[CLIENT\] Desconectado
$`
		if got := withoutIDs(out); code != cli.NoConnection || errs != "" || !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: exit code %d, stderr %q, stdout\n%s\nand not at its end\n%s", flag, code, errs, got, want)
		}
	}
}
