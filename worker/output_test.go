package worker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func streaming(token uint64) *pb.AssignTask {
	t := assignment("f", token)
	t.TakesOutput = true
	return t
}

// outputOf runs h for one task, and returns its items as text. It acknowledges none.
func outputOf(t *testing.T, o Options, h func(ctx context.Context)) (texts []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		w := start(t, b, Handlers{"f": func(ctx context.Context, _ Task) ([]byte, error) { h(ctx); return nil, nil }}, o)
		k := b.accept(t)
		k.send(&pb.WorkResponse{AssignTasks: []*pb.AssignTask{streaming(1)}})
		for len(k.results) == 0 {
			m := k.next()
			texts, k.results = append(texts, textsOf(m)...), m.GetTaskResults()
		}
		if r := k.answer(); r.GetOutputItems() != uint64(len(texts)) || r.GetFailure() != nil {
			t.Errorf("after %d items the answer is %v", len(texts), r)
		}
		w.stop()
		k.closeNormally()
		w.wantNil()
	})
	return texts
}

func textsOf(m *pb.WorkRequest) (texts []string) {
	for _, o := range m.GetOutput() {
		for _, item := range o.GetItems() {
			texts = append(texts, string(item.GetData())+item.GetLog()+item.GetProgress().GetMessage())
		}
	}
	return texts
}

func wantTexts(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %.80q, want %.80q", got, want)
	}
}

func TestEmit_BufferIsReused_SendsWhatItHad(t *testing.T) {
	wantTexts(t, outputOf(t, Options{}, func(ctx context.Context) {
		for buffer := []byte("a"); buffer[0] < 'd'; buffer[0]++ {
			if err := Emit(ctx, buffer); err != nil {
				t.Error(err)
			}
		}
	}), "a", "b", "c")
}

func TestEmit_TaskTakesNoOutput_WarnsOnceForEachFunction(t *testing.T) {
	var logged bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		emits := func(ctx context.Context, _ Task) ([]byte, error) { return nil, Emit(ctx, []byte("x")) }
		b := newBalancer(t)
		options := Options{Log: slog.New(slog.NewTextHandler(&logged, nil))}
		w := start(t, b, Handlers{"f": emits, "g": emits, "h": emits}, options)
		k := b.accept(t)
		for _, task := range []*pb.AssignTask{streaming(1), assignment("g", 2), assignment("g", 3), assignment("h", 4)} {
			k.send(&pb.WorkResponse{AssignTasks: []*pb.AssignTask{task}})
			for len(k.results) == 0 {
				k.results = k.next().GetTaskResults()
			}
			if r := k.answer(); r.GetFailure() != nil {
				t.Errorf("got the answer %v", r)
			}
		}
		w.stop()
		k.closeNormally()
		w.wantNil()
	})
	var warned []string
	for _, found := range regexp.MustCompile(`run or enqueue.* function=(.*)`).FindAllStringSubmatch(logged.String(), -1) {
		warned = append(warned, found[1])
	}
	wantTexts(t, warned, "g", "h")
}

func TestOutput_OutsideAHandler_DoesNothing(t *testing.T) {
	p := poolWith(t, 1)
	ended := p.find(1)
	ended.takesOutput = true
	for _, ctx := range []context.Context{t.Context(), ended} {
		Log(ctx, "line")
		if err := Emit(ctx, []byte("x")); err != nil || ended.output != nil {
			t.Errorf("got %v and the stream %v", err, ended.output)
		}
	}
}

func TestLog_AnyText_BecomesValidLines(t *testing.T) {
	wantTexts(t, outputOf(t, Options{}, func(ctx context.Context) {
		Log(ctx, "one\r\n\nt\xffo\n")
		Log(ctx, strings.Repeat("✓", MaxEmit))
	}), "one", "", "t\uFFFDo", strings.Repeat("✓", MaxEmit/3))
}

func TestLog_StreamIsFull_DropsAndCountsLines(t *testing.T) {
	got := outputOf(t, Options{}, func(ctx context.Context) {
		for range 100 {
			Log(ctx, strings.Repeat("x", MaxEmit))
		}
		ReportProgress(ctx, 100, "done")
	})
	if len(got) != 17 || !slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, "[85 log lines were dropped") }) || !slices.Contains(got, "done") {
		t.Errorf("got %.40q", got)
	}
}

func TestReportProgress_Often_AddsFiveItemsASecondAndTheLast(t *testing.T) {
	wantTexts(t, outputOf(t, Options{}, func(ctx context.Context) {
		for ms := 0; ms < 700; ms += 7 {
			ReportProgress(ctx, 1, fmt.Sprint(ms))
			time.Sleep(7 * time.Millisecond)
		}
	}), "0", "196", "399", "595", "693")
}

func TestLogger_Records_ReachTheTaskOnceAndTheOwnLog(t *testing.T) {
	own := new(testkit.Output)
	usual := slog.New(LogHandler(own.Logger(slog.LevelWarn).Handler()))
	wantTexts(t, outputOf(t, Options{Log: usual}, func(ctx context.Context) {
		Logger(ctx).Debug("hidden")
		Logger(ctx).With("time", 1).WithGroup("page").Info("resized", "msg", "a\nb")
		Logger(ctx).WarnContext(ctx, "bound")
		usual.InfoContext(ctx, "hidden")
		usual.With("n", 2).ErrorContext(ctx, "usual")
		usual.Error("no context")
	}), `INFO resized time=1 page.msg="a\nb"`, "WARN bound", "ERROR usual n=2")
	for text, want := range map[string]int{"msg=bound": 1, "task_id=task-b": 1, "msg=usual n=2": 1, "no context": 1, "resized": 0, "hidden": 0} {
		if strings.Count(own.String(), text) != want {
			t.Errorf("want %q %d times in:\n%s", text, want, own)
		}
	}
}

// The initial handler writes to package log, which SetDefault points back at slog.
func TestLogHandler_AroundTheInitialHandler_DoesNotCallItself(t *testing.T) {
	var out bytes.Buffer
	defer func(l *slog.Logger, flags int, to io.Writer) {
		slog.SetDefault(l)
		log.SetFlags(flags)
		log.SetOutput(to)
	}(slog.Default(), log.Flags(), log.Writer())
	log.SetOutput(&out)
	slog.SetDefault(slog.New(LogHandler(slog.Default().Handler())))
	if slog.Info("hello"); !strings.Contains(out.String(), "msg=hello") {
		t.Errorf("got %q", &out)
	}
}

func TestTake_MoreOutputThanAFrame_KeepsLimitsAndOrder(t *testing.T) {
	p := poolWith(t)
	const tasks, each = 12, 3000
	for token := range uint64(tasks) {
		j := newJob(p, streaming(token), time.Now())
		*p.jobs.Add(token), j.state = j, running
		for range each {
			Log(j, "x")
		}
		if token%2 == 0 {
			p.finish(j)
		}
	}
	lim, sent, answers := limitsOf(nil), map[uint64]int{}, 0
	for f := new(frame); ; f.reset() {
		if p.take(f, lim); f.empty() {
			break
		}
		if n := len(textsOf(&f.pb)); n > 16384 || proto.Size(&f.pb) > lim.frameBytes {
			t.Errorf("a frame has %d items and %d bytes", n, proto.Size(&f.pb))
		}
		for _, o := range f.pb.GetOutput() {
			sent[o.GetToken()] += len(o.GetItems())
		}
		for _, r := range f.pb.GetTaskResults() {
			if answers++; sent[r.GetToken()] != each {
				t.Errorf("a result came after %d items", sent[r.GetToken()])
			}
		}
	}
	if answers != tasks/2 || sent[1] != each || sent[tasks-1] != each {
		t.Errorf("got %d answers and the items %v", answers, sent)
	}
}
