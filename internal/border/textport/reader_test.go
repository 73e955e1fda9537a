package textport

import (
	"bufio"
	"context"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"reparto/worker"
)

func TestReader_AnyLineEnding_EndsAMessage(t *testing.T) {
	t.Parallel()
	h := open(t, Options{})
	h.grpcWorker(sum)
	for name, line := range map[string]string{
		"LF": "TASK|t1|1,2\n", "CRLF": "TASK|t1|1,2\r\n", "none": "TASK|t1|1,2", "CR": "TASK|t1|1,2\r",
		"white space": " \tTASK|t1|1,2 \n", "blank lines": "\n\r\n  \nTASK|t1|1,2\n\n",
	} {
		t.Run(name, func(t *testing.T) {
			c := h.client()
			for range 2 { // the connection stays open and usable
				c.send(line)
				c.want("RESULT|t1|3\n")
			}
		})
	}
	h.counts(func(n Counters) bool { return n.Malformed == 0 })
}

func TestReader_LateLineFeed_IsNoMessage(t *testing.T) {
	t.Parallel()
	h := open(t, Options{})
	h.grpcWorker(sum)
	c := h.client()
	c.send("TASK|t1|1,2")
	c.want("RESULT|t1|3\n")
	c.send("\r\n")
	c.send("TASK|t2|1,2\n")
	c.want("RESULT|t2|3\n")
	h.counts(func(n Counters) bool { return n.Malformed == 0 && n.Tasks == 2 })
}

func TestReader_LineInSegments_IsOneMessage(t *testing.T) {
	t.Parallel()
	h := open(t, Options{Quiet: time.Second}) // longer than any pause between two segments
	h.grpcWorker(sum)
	for _, end := range []string{"\n", ""} {
		c := h.client()
		line := "TASK|täsk_1|1,2,3,4,5" + end
		for len(line) > 0 { // segments of 2 or 3 bytes; one boundary is inside the ä
			n := min(len(line), 2+len(line)%2)
			c.send(line[:n])
			line = line[n:]
			time.Sleep(3 * time.Millisecond)
		}
		c.want("RESULT|täsk_1|15\n")
	}
}

func TestReader_PauseWithinMessage_DoesNotEndIt(t *testing.T) {
	t.Parallel()
	h := open(t, Options{Quiet: 10 * time.Millisecond})
	h.grpcWorker(sum)
	c := h.client()
	for _, piece := range []string{"TA", "SK|t", "1", "|1,2\n"} {
		c.send(piece)
		c.wantSilenceUnlessLast(piece)
	}
	c.want("RESULT|t1|3\n")
}

func (p *peer) wantSilenceUnlessLast(piece string) {
	if !strings.HasSuffix(piece, "\n") {
		p.wantSilence(40 * time.Millisecond)
	}
}

func TestReader_LongMessage_IsWhole(t *testing.T) {
	t.Parallel()
	h := open(t, Options{MaxLine: 200_000, ClientMaxMessage: -1})
	h.grpcWorker(func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil })
	c := h.client()
	in := bufio.NewReader(c)
	for _, n := range []int{1024, 5000, 200_000 - len("TASK|t1|")} { // the last is exactly as long as the limit allows
		data := strings.Repeat("9", n)
		c.send("TASK|t1|" + data + "\n")
		if line, err := in.ReadString('\n'); line != "RESULT|t1|"+data+"\n" {
			t.Fatalf("%d bytes of data: got %d bytes, %v", n, len(line), err)
		}
	}
}

func TestReader_OverlongLine_EndsOnlyItsConnection(t *testing.T) {
	t.Parallel()
	h := open(t, Options{MaxLine: 1000})
	h.grpcWorker(sum)
	other := h.client()
	for _, end := range []string{"\n", ""} {
		c := h.client()
		c.send("TASK|t1|" + strings.Repeat("9", 1001-len("TASK|t1|")) + end)
		c.wantEnd()
	}
	other.send("TASK|t1|1\n")
	other.want("RESULT|t1|1\n")
	h.counts(func(n Counters) bool { return n.Overlong == 2 && n.Tasks == 1 })
}

func TestReader_SlowMessage_EndsOnlyItsConnection(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text  string
		times int
		quiet time.Duration
	}{
		"silent":   {"TASK|t1", 1, time.Second},
		"dribbles": {"TASK|t1|1", 1000, maxWait}, // well-formed after a while, but neither silent nor complete
	} {
		t.Run(name, func(t *testing.T) {
			h := open(t, Options{MessageTimeout: 150 * time.Millisecond, Quiet: c.quiet})
			h.grpcWorker(sum)
			other, slow := h.client(), h.client()
			var wg sync.WaitGroup
			wg.Go(func() {
				for range c.times {
					if _, err := slow.Write([]byte(c.text)); err != nil {
						return
					}
					time.Sleep(2 * time.Millisecond)
				}
			})
			slow.wantEnd()
			_ = slow.Close()
			wg.Wait()
			other.wantSilence(200 * time.Millisecond) // an idle client is not a slow one
			other.send("TASK|t1|1\n")
			other.want("RESULT|t1|1\n")
			h.counts(func(n Counters) bool { return n.Slow == 1 && n.Tasks == 1 })
		})
	}
}

// scripted is a connection that returns the entries of script, one for each read. ""
// stands for a deadline that has passed.
type scripted struct {
	net.Conn
	script []string
}

func (c *scripted) SetReadDeadline(time.Time) error { return nil }

func (c *scripted) Read(b []byte) (int, error) {
	if len(c.script) == 0 {
		return 0, io.EOF
	}
	s := c.script[0]
	c.script = c.script[1:]
	if s == "" {
		return 0, os.ErrDeadlineExceeded
	}
	return copy(b, s), nil
}

func TestReader_DataAtTheTimeout_IsStillRead(t *testing.T) {
	t.Parallel()
	o, err := Options{ClientAddress: ":0"}.validate()
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		script []string
		want   []string
	}{
		{[]string{"TASK|t1|1", "", ",2\n"}, []string{"TASK|t1|1,2"}}, // arrived while the process was suspended
		{[]string{"TASK|t1|1", "", "", ",2\n"}, []string{"TASK|t1|1", ",2"}},
		{[]string{"TASK|t1", "", "", "|1\nTASK|t2|2"}, []string{"TASK|t1|1", "TASK|t2|2"}},
	} {
		r := newReader(&scripted{script: x.script}, &o)
		var got []string
		for {
			line, err := r.next()
			if err != nil {
				break
			}
			got = append(got, string(line))
		}
		if !slices.Equal(got, x.want) {
			t.Errorf("%q: got %q, want %q", x.script, got, x.want)
		}
	}
}
