package textport

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

func TestHTTP_AtATextPort_IsClosedAndRunsNothing(t *testing.T) {
	t.Parallel()
	const rest = "\r\nHost: localhost:8888\r\nContent-Type: text/plain\r\n\r\n\nREGISTER|page\nTASK|t1|1,2\n"
	firstLines := []string{
		"POST / HTTP/1.1", "GET /?a|b|c HTTP/1.1", "OPTIONS * HTTP/1.1", "PROPFIND / HTTP/1.0", "patch / HTTP/1.1",
		"PRI * HTTP/2.0", "\r\nPOST / HTTP/1.1", "TASK|t0|5 / HTTP/1.1", "REGISTER|page / HTTP/1.1", "\x16\x03\x01\x02\x00",
		"TASK|t0|5 /" + strings.Repeat("a", firstBuffer-len("TASK|t0|5 / HTTP/1.1\r\n")) + " HTTP/1.1", // fills the first read
		"POST /" + strings.Repeat("a", 4096) + "TASK|t0|5 HTTP/1.1",                                    // over the limit
	}
	plain := open(t, Options{MaxLine: 4096})
	secure, trust := openTLS(t, Options{MaxLine: 4096})
	overTLS := func(address net.Addr) *peer { return secure.overTLS(address, trust) }
	for h, dial := range map[*stack]func(net.Addr) *peer{plain: plain.dial, secure: overTLS} {
		began := time.Now()
		for _, line := range firstLines {
			for _, address := range []net.Addr{h.a.ClientAddr(), h.a.WorkerAddr()} {
				page := dial(address)
				_, _ = io.WriteString(page, line+rest) // the port may close before the last write
				page.wantEnd()
			}
		}
		n := h.a.Counters()
		if n.Tasks != 0 || n.Registrations != 0 || n.Overlong != 2 || int(n.Malformed) != 2*(len(firstLines)-1) {
			t.Errorf("counters %+v", n)
		}
		warnings := strings.Count(h.log.String(), `level=WARN msg="HTTP request at a text port`)
		if most := 2 * (1 + int(time.Since(began).Seconds())); warnings < 2 || warnings > most {
			t.Errorf("%d warnings; want one a second for each port:\n%s", warnings, h.log)
		}
	}
}

func TestHTTP_InTheDataOfATask_IsServed(t *testing.T) {
	t.Parallel()
	h := open(t, Options{})
	w := h.worker("w / HTTP/1.1")
	for _, sent := range []string{"TASK|t1|GET / HTTP/1.1\r\n", "TASK|t1|GET / HTTP/1.1", "hello there\nTASK|t1|GET / HTTP/1.1\n"} {
		c := h.client()
		c.send(sent)
		assigned := strings.SplitN(w.recv(), "|", 3)
		w.send("TASK_RESULT|" + assigned[1] + "|" + assigned[2])
		c.want("RESULT|t1|GET / HTTP/1.1\n")
	}
}

// The read that looks for a Host header reuses the buffer that holds the first line.
func TestHTTP_NextTaskArrivesDuringTheCheck_BothAreIntact(t *testing.T) {
	t.Parallel()
	o, err := Options{ClientAddress: "127.0.0.1:0"}.validate()
	if err != nil {
		t.Fatal(err)
	}
	const first, second = "TASK|t1|GET / HTTP/1.1", "TASK|t2|1,2"
	r := newReader(&scripted{script: []string{first + "\n", second + "\n"}}, &o)
	for _, want := range []string{first, second} {
		if got, err := r.next(); string(got) != want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}
