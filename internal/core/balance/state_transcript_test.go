package balance

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

var rewrite = flag.Bool("rewrite", false, "write what happens into testdata/*.txt")

// TestTranscripts_Replayed_MatchFiles plays testdata/*.txt. A file is a comment, then blocks of
// facts, "----", and what followed from them: the effects in their order, and
// how things stand. Check runs after every fact.
//
// The facts (words in brackets may be left out):
//
//	options lost=3 tasks=… function-tasks=… kept-bytes=… fit-wait=5s backoff=…   first, for New
//	join w1 [slots=1] [functions=a,b] [running=t1/1,…] [max=0] [text] [node=NAME] [tag=TAG] [relays]
//	submit t1 … [function=a] [own=CONTENT] [timeout=1m] [attempt-timeout=…] [attempts=3] [fail-fast] [bytes=0] [owner=…] [foreign=n]
//	  [tag=TAG] [relayed] [priority=3] [key=…]
//	result t1 from=w1 [attempt=n] [output=…] [fail=REASON] [retry] [after=…]
//	offers · pause a · resume a
//	slots w1 3 · return t1 … from=w1 · lost t1 from=w1 worker=NAME [counted]   of another balancer
//	leave w1 · drain w1 · cancel t1 · stop t1 · tick 5s · expect-workers 5s · shutdown
//	pause-worker w1 · resume-worker w1 · expect-tags 5s · away TAG quiet=1s · limit a [running=n] [key-running=n]
func TestTranscripts_Replayed_MatchFiles(t *testing.T) {
	matchTranscripts(t, "testdata/*.txt", func(t *testing.T) player {
		return &transcript{
			t: t, s: New(Options{}), now: start,
			sessions: map[string]*Session{}, refs: map[string]Ref{}, tokens: map[string]uint64{}, last: map[string]int{},
		}
	})
}

// player carries out the facts of one transcript.
type player interface {
	play(fact []string)
	// report prints what has followed from the facts since the last report, and how things stand.
	report(out *strings.Builder)
}

func matchTranscripts(t *testing.T, pattern string, newPlayer func(*testing.T) player) {
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatal("no transcripts", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := replay(newPlayer(t), string(text))
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(text) {
				t.Errorf("%s: what happens is now\n%s\n(after a look at it: go test ./internal/core/balance -run Transcripts -rewrite)", file, got)
			}
		})
	}
}

// transcript is one file being played.
type transcript struct {
	t        *testing.T
	s        *State
	now      time.Time
	sessions map[string]*Session
	refs     map[string]Ref
	tokens   map[string]uint64 // by task/attempt
	last     map[string]int    // the last attempt of each task
	output   strings.Builder   // effects since the last "----"
}

// replay returns the text of a transcript with what happens now.
func replay(p player, text string) string {
	var out strings.Builder
	facts := true
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case strings.HasPrefix(line, "#"):
			fmt.Fprintln(&out, line)
		case line == "":
			if !facts || out.Len() == 0 || strings.HasSuffix(out.String(), "\n\n") {
				facts = true
				continue
			}
			fmt.Fprintln(&out)
		case line == "----":
			facts = false
			fmt.Fprintln(&out, line)
			p.report(&out)
			fmt.Fprintln(&out)
		case facts:
			fmt.Fprintln(&out, line)
			p.play(strings.Fields(line))
		}
	}
	return strings.TrimRight(out.String(), "\n") + "\n"
}

func (p *transcript) play(fact []string) {
	p.fact(fact)
	p.effects()
	if err := p.s.Check(); err != nil {
		p.t.Fatalf("after %q: %v", fact, err)
	}
}

func (p *transcript) report(out *strings.Builder) {
	out.WriteString(p.output.String())
	p.output.Reset()
	p.printState(out)
}

// words splits the arguments of a fact into names and settings.
func words(args []string) (names []string, set map[string]string) {
	set = map[string]string{}
	for _, a := range args {
		key, value, ok := strings.Cut(a, "=")
		flags := []string{"fail-fast", "retry", "unheard", "broken", "text", "counted", "relays", "relayed"}
		if ok || slices.Contains(flags, key) {
			set[key] = value
		} else {
			names = append(names, a)
		}
	}
	return names, set
}

func (p *transcript) fact(line []string) {
	names, set := words(line[1:])
	switch line[0] {
	case "options":
		p.s = New(Options{
			MaxLost: p.int(set, "lost", 0), ReconnectWindow: p.span(set, "window", 0), MaxQueuedTasks: p.int(set, "tasks", 0), MaxFunctionQueuedTasks: p.int(set, "function-tasks", 0),
			MaxFunctionQueuedBytes: p.int(set, "function-bytes", 0), MaxBytes: p.int(set, "bytes", 0), MaxKeptBytes: p.int(set, "kept-bytes", 0),
			FitWait: p.span(set, "fit-wait", 0), Backoff: p.span(set, "backoff", 0), MaxBackoff: p.span(set, "backoff", 0),
		})
	case "join":
		p.join(names[0], set)
	case "submit":
		for _, name := range names {
			p.submit(name, set)
		}
	case "result":
		p.result(names[0], set)
	case "leave": // the worker was heard until then, except with "unheard"
		_, unheard := set["unheard"]
		_, broken := set["broken"]
		var all []Leaving
		for _, name := range names {
			l := Leaving{Session: p.sessions[name], Heard: p.now.Add(time.Nanosecond), Broken: broken}
			if unheard {
				l.Heard = l.Session.joined
			}
			all = append(all, l)
		}
		p.s.Leave(p.now, all...)
	case "offers":
		for _, o := range p.s.Offers() {
			fmt.Fprintf(&p.output, "offer %s: %d free, max %d\n", strings.Join(o.Functions, ","), o.Free, o.MaxPayload)
		}
	case "pause", "resume":
		p.s.Pause(p.now, names[0], line[0] == "pause")
	case "slots":
		free, _ := strconv.Atoi(names[1])
		p.s.Handovers.SetSlots(p.now, p.sessions[names[0]], free)
	case "return":
		var tokens []uint64
		for _, name := range names {
			tokens = append(tokens, p.tokens[fmt.Sprintf("%s/%d", name, p.last[name])])
		}
		p.s.Handovers.Return(p.now, p.sessions[set["from"]], tokens)
	case "lost":
		_, counted := set["counted"]
		p.s.Handovers.Lose(p.now, p.sessions[set["from"]], Loss{p.tokens[fmt.Sprintf("%s/%d", names[0], p.last[names[0]])], set["worker"], counted})
	case "pause-worker", "resume-worker":
		p.s.Pauses.Set(p.now, p.sessions[names[0]], line[0] == "pause-worker")
	case "drain":
		p.s.Drain(p.sessions[names[0]])
	case "cancel":
		p.s.Cancel(p.now, p.refs[names[0]], task.CancelClientGone)
	case "stop":
		p.s.Stop(p.now, p.refs[names[0]], task.ReasonCancelled)
	case "tick":
		p.now = p.now.Add(p.span(map[string]string{"": names[0]}, "", 0))
		p.s.Tick(p.now)
	case "expect-workers":
		p.s.ExpectWorkers(p.now.Add(p.span(map[string]string{"": names[0]}, "", 0)))
	case "expect-tags":
		p.s.Tags.ExpectUntil(p.now.Add(p.span(map[string]string{"": names[0]}, "", 0)))
	case "away":
		p.s.Tags.AwaitAway(p.now, []AwayWorker{{Tag: names[0], Functions: []string{"a"}}}, p.span(set, "quiet", 0))
	case "limit":
		limits := task.FunctionLimits{MaxRunning: p.int(set, "running", 0), KeyMaxRunning: p.int(set, "key-running", 0)}
		p.s.LimitFunction(p.now, names[0], limits)
	case "shutdown":
		p.s.Shutdown(p.now)
	default:
		p.t.Fatalf("no such fact: %s", line[0])
	}
}

func (p *transcript) join(name string, set map[string]string) {
	r := Registration{WorkerID: name, Slots: p.int(set, "slots", 1), Functions: strings.Split(p.word(set, "functions", "a"), ",")}
	r.MaxPayload, r.Node = p.int(set, "max", 0), set["node"]
	_, r.Text = set["text"]
	_, r.Relays = set["relays"]
	r.Tag = set["tag"]
	for _, claim := range strings.FieldsFunc(set["running"], func(c rune) bool { return c == ',' }) {
		id, attempt, _ := strings.Cut(claim, "/")
		n, _ := strconv.Atoi(attempt)
		r.Running = append(r.Running, Claim{TaskID: id, Attempt: n, Token: p.tokens[claim]})
	}
	if err := r.Check(); err != nil {
		p.t.Fatal(err)
	}
	p.sessions[name] = p.s.Join(p.now, r)
}

func (p *transcript) submit(name string, set map[string]string) {
	content, own := set["own"]
	_, failFast := set["fail-fast"]
	in := &task.Task{
		ID: name, OwnID: own, Function: p.word(set, "function", "a"), Payload: make([]byte, p.int(set, "bytes", 0)),
		Deadline: p.now.Add(p.span(set, "timeout", time.Minute)), AttemptTimeout: p.span(set, "attempt-timeout", 0),
		MaxAttempts: p.int(set, "attempts", 3), FailFast: failFast, Owner: set["owner"],
	}
	in.Foreign = int32(p.int(set, "foreign", 0))
	in.Priority, in.Key = p.int(set, "priority", 0), set["key"]
	_, in.Relayed = set["relayed"]
	if tag := set["tag"]; tag != "" {
		setTag(in, tag)
	}
	in.Fingerprint = task.Fingerprint(content)
	ref, err := p.s.submitAny(p.now, in)
	if err != nil {
		fmt.Fprintf(&p.output, "refused %s: %v\n", name, err)
		return
	}
	p.refs[name] = ref
}

func (p *transcript) result(name string, set map[string]string) {
	attempt := p.int(set, "attempt", p.last[name])
	r := &Result{TaskID: name, Attempt: attempt, Token: p.tokens[fmt.Sprintf("%s/%d", name, attempt)]}
	_, retry := set["retry"]
	if reason, failed := set["fail"]; failed {
		r.Failure = &task.Failure{Reason: reason, Retry: retry, RetryAfter: p.span(set, "after", 0)}
	} else {
		r.Output = []byte(p.word(set, "output", "ok"))
	}
	p.s.Result(p.now, p.sessions[set["from"]], r)
}

func (p *transcript) word(set map[string]string, key, def string) string {
	if v, ok := set[key]; ok {
		return v
	}
	return def
}

func (p *transcript) int(set map[string]string, key string, def int) int {
	if v, ok := set[key]; ok {
		n, err := strconv.Atoi(v)
		if err != nil {
			p.t.Fatal(err)
		}
		return n
	}
	return def
}

func (p *transcript) span(set map[string]string, key string, def time.Duration) time.Duration {
	if v, ok := set[key]; ok {
		d, err := time.ParseDuration(v)
		if err != nil {
			p.t.Fatal(err)
		}
		return d
	}
	return def
}

// effects writes the effects that have followed, one per line.
func (p *transcript) effects() {
	for _, e := range p.s.Take() {
		switch e.Kind {
		case Assign:
			name := fmt.Sprintf("%s/%d", e.TaskID, e.Attempt)
			p.tokens[name], p.last[e.TaskID] = e.Token, e.Attempt
			fmt.Fprintf(&p.output, "assign %s -> %s\n", name, e.Session.WorkerID)
		case CancelAssignment:
			fmt.Fprintf(&p.output, "cancel %s at %s: %s\n", p.named(e.Token), e.Session.WorkerID, e.Reason)
		case Finish:
			fmt.Fprintf(&p.output, "finish %s: %s\n", e.TaskID, ending(&e.Outcome))
		case Replaced:
			fmt.Fprintf(&p.output, "replaced %s\n", e.Session.WorkerID)
		}
	}
}

func (p *transcript) named(token uint64) string {
	for name, known := range p.tokens {
		if known == token {
			return name
		}
	}
	return "?"
}

func ending(o *task.Outcome) string {
	words := []string{o.State.String()}
	if o.Failure != nil {
		words = append(words, o.Failure.Reason)
	}
	if o.Result != nil {
		words = append(words, strconv.Quote(string(o.Result)))
	}
	if o.Attempt > 0 {
		words = append(words, fmt.Sprint("attempt ", o.Attempt))
	}
	if o.WorkerID != "" {
		words = append(words, "from "+o.WorkerID)
	}
	if o.LossCounted {
		words = append(words, "counted")
	}
	if o.WasRunning && o.State != task.Succeeded && o.State != task.Failed {
		words = append(words, "while running")
	}
	return strings.Join(words, ", ")
}

// printState prints the queues, the assignments of each worker, and the next deadline.
func (p *transcript) printState(out *strings.Builder) {
	for _, name := range slices.Sorted(maps.Keys(p.s.functions)) {
		f := p.s.functions[name]
		if f.queue.len == 0 {
			continue
		}
		fmt.Fprintf(out, "queue %s:", name)
		for h := f.queue.first; h != nil; h = h.next {
			if h.name != "" {
				fmt.Fprintf(out, " [%s]", h.name)
			}
			for _, q := range h.keyless.each {
				for e := q.head; e != nil; e = e.next {
					fmt.Fprintf(out, " %s", e.task.ID)
				}
			}
		}
		for _, tag := range slices.Sorted(maps.Keys(f.queue.targets)) {
			fmt.Fprintf(out, " (for %s: %s)", tag, strings.Join(waitingFor(f.queue.targets[tag]), " "))
		}
		fmt.Fprintln(out)
	}
	for _, name := range slices.Sorted(maps.Keys(p.s.sessions.byWorker)) {
		ses := p.s.sessions.byWorker[name]
		var held []string
		for _, a := range ses.assignments {
			id, _ := a.names()
			word := fmt.Sprintf("%s/%d", id, a.attempt)
			if a.cancelSent {
				word += "!"
			}
			held = append(held, word)
		}
		slices.Sort(held)
		drains := ""
		if ses.draining {
			drains = " draining"
		}
		fmt.Fprintf(out, "%s: %d of %d slots%s\n", name, len(held), ses.Slots, drains+strings.Join(append([]string{""}, held...), " "))
	}
	if p.s.counts.scheduled > 0 {
		fmt.Fprintf(out, "scheduled: %d\n", p.s.counts.scheduled)
	}
	if wake, ok := p.s.NextDeadline(); ok {
		fmt.Fprintf(out, "wake in %v\n", wake.Sub(p.now))
	}
}
