package problem

import (
	"cmp"
	"context"
	"log/slog"
	"time"
)

const (
	// usualPause is the default of Row.Pause.
	usualPause = 10 * time.Minute
	// maxLinesAtOnce limits the lines of one kind in one Write. The other problems get theirs in later ones.
	maxLinesAtOnce = 10
	// maxPauses limits how many lines a Log remembers. Beyond it, new problems get none until a pause has ended.
	maxPauses = 2000
	// pauseBytes is the memory of a pause beside its texts.
	pauseBytes = 240
)

// Log writes a line for each problem of a Board, and repeats it after each Row.Pause while the problem lasts. Its
// methods must not be called concurrently.
type Log struct {
	Board *Board
	To    *slog.Logger
	// Flags say how a command reaches this balancer; see Description.Advice.
	Flags []string
	// HasRecovered reports whether a problem that is no longer listed has ended well; see Row.Recovered. The fact has
	// only its kind, function and subject.
	HasRecovered func(Fact) bool

	pauses map[line]*pause
}

// line identifies the lines that share a pause. A problem that ends and begins again is still in that pause.
type line struct {
	kind                       Kind
	function, subject, message string
}

func (l line) bytes() int64 {
	return int64(pauseBytes + len(l.function) + len(l.subject) + len(l.message))
}

type pause struct {
	until time.Time
	// awaitsRecovery says that Row.Recovered is still to be written.
	awaitsRecovery bool
}

// Write writes the lines that are due.
func (l *Log) Write(ctx context.Context) {
	facts, _ := l.Board.List()
	now, listed, written := time.Now(), map[line]bool{}, map[Kind]int{}
	for i := range facts {
		f, row := &facts[i], facts[i].Kind.Row()
		key := line{f.Kind, f.Function, f.Subject, Fill(row.Message, f.values())}
		listed[key] = true
		p := l.pauses[key]
		isPaused := p != nil && now.Before(p.until)
		hasRoom := written[f.Kind] < maxLinesAtOnce && (p != nil || len(l.pauses) < maxPauses)
		if isPaused || !hasRoom || f.For < row.LogAfter {
			continue
		}
		written[f.Kind]++
		l.begin(key, &pause{until: now.Add(cmp.Or(row.Pause, usualPause)), awaitsRecovery: row.Recovered != ""})
		d := f.Describe()
		attrs := append(f.attrs(), slog.String("do", d.Advice(l.Flags...)), slog.String("kind", string(f.Kind)))
		l.To.LogAttrs(ctx, row.Severity.level(), key.message, attrs...)
	}
	for key, p := range l.pauses {
		if !listed[key] {
			l.ended(ctx, now, key, p)
		}
	}
}

func (l *Log) begin(key line, p *pause) {
	if l.pauses == nil {
		l.pauses = map[line]*pause{}
	}
	if l.pauses[key] == nil {
		l.Board.bytes.Add(key.bytes())
	}
	l.pauses[key] = p
}

// ended handles the pause of a problem that is not listed.
func (l *Log) ended(ctx context.Context, now time.Time, key line, p *pause) {
	f := Fact{Kind: key.kind, Function: key.function, Subject: key.subject}
	if p.awaitsRecovery && l.HasRecovered(f) {
		p.awaitsRecovery = false
		l.To.LogAttrs(ctx, slog.LevelInfo, f.Kind.Row().Recovered, f.attrs()...)
	}
	if !now.Before(p.until) {
		delete(l.pauses, key)
		l.Board.bytes.Add(-key.bytes())
	}
}

// attrs returns the attributes of the fact's log line.
func (f *Fact) attrs() (all []slog.Attr) {
	if name := f.Kind.Row().Subject; name != "" && f.Subject != "" {
		all = append(all, slog.String(name, f.Subject))
	}
	if f.Function != "" {
		all = append(all, slog.String("function", f.Function))
	}
	return append(all, f.Details...)
}
