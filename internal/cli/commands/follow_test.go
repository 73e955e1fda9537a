package commands

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// speaker does what each word of its payload says. Its result is the last word.
var speaker = worker.Handlers{"speak": func(ctx context.Context, t worker.Task) (result []byte, err error) {
	for word := range strings.FieldsSeq(string(t.Payload)) {
		switch verb, text, _ := strings.Cut(word, ":"); {
		case verb == "data":
			err = errors.Join(err, worker.Emit(ctx, []byte(text)))
		case verb == "log":
			worker.Log(ctx, text)
		case verb == "progress":
			worker.ReportProgress(ctx, 40, text)
		case verb == "fail":
			return nil, worker.Fatal(errors.New(text))
		case verb == "retry" && t.Attempt == 1:
			return nil, worker.Retry(io.EOF, 1)
		case verb == "hang":
			<-ctx.Done()
		}
		result = []byte(word)
	}
	return result, err
}}

func TestRunFollow_EachKindOfTask_SeparatesDataFromTheRest(t *testing.T) {
	b := startBalancer(t, speaker)
	for payload, want := range map[string]struct {
		code           int
		stdout, stderr string
	}{
		"log:a\x1b[2J progress:b\a done": {cli.OK, "done\n", `a\x1b[2J` + "\n" + `progress: 40% b\a` + "\n"},
		"data:a data:\x1b a\x1b":         {cli.OK, "a\x1b", ""},
		"data:a other":                   {cli.OK, "a", "result: other\n"},
		"data:a fail:broken":             {cli.Failed, "a", "ERROR: broken\n"},
		"fail:broken":                    {cli.Failed, "ERROR: broken\n", ""},
		"data:a retry data:b ab":         {cli.OK, "a\nab", "[another attempt begins; any output above is from an earlier one]\n"},
	} {
		if code, out, errs := b.asked(t, "", "run", "--follow", "speak", payload); code != want.code || out != want.stdout || errs != want.stderr {
			t.Errorf("%q: got %d, %q, %q", payload, code, out, errs)
		}
	}
	b.want(t, cli.OK, `\{"kind":"data","position":"1:1","attempt":1,"text":"a"}\n\{"task_id":[^\n]*"SUCCEEDED"[^\n]*\n`, "run", "-f", "--output", "json", "speak", "data:a")
}

func TestOutput_FinishedTask_PrintsWhatIsSelected(t *testing.T) {
	b := startBalancer(t, speaker)
	b.want(t, cli.Failed, `ERROR: broken\n`, "run", "--id", "a", "speak", "data:x data:\xff log:line progress:half fail:broken")
	if code, out, errs := b.asked(t, "", "output", "a"); code != cli.OK || out != "x\xff" || errs != "line\nprogress: 40% half\n" {
		t.Errorf("got %d, %q, %q", code, out, errs)
	}
	if code, out, errs := b.asked(t, "", "output", "a", "--kind", "log", "--follow"); code != cli.Failed || out != "line\n" || !strings.Contains(errs, "broken") {
		t.Errorf("got %d, %q, %q", code, out, errs)
	}
	b.want(t, cli.OK, `\{"kind":"data","position":"1:2","attempt":1,"data":"/w=="}\n\{"kind":"log",[^\n]*"log":"line"}\n`+
		`[^\n]*"progress":\{"percent":40,"message":"half"}}\n\{"kind":"end","position":"1:4","task":[^\n]*"FAILED"[^\n]*\n`, "output", "a", "--after", "1:1", "--output", "json")
	b.want(t, cli.OK, `.*progress +40% half\n.*`, "get", "a")
	b.want(t, cli.Usage, `.*--kind is "end".*`, "output", "a", "--kind", "end")
	b.want(t, cli.Usage, `.*after.*`, "output", "a", "--after", "x")
	b.want(t, cli.Failed, `client output: missing: .*`, "output", "missing")
}

func TestRunFollow_InterruptedOrTimedOut_SaysHowToGoOn(t *testing.T) {
	b := startBalancer(t, speaker)
	ctx, interrupt := context.WithCancel(t.Context())
	var out, errs testkit.Output
	code := make(chan int)
	go func() {
		code <- Run(ctx, []string{"run", "--balancer", b.address, "--follow", "--id", "a", "speak", "data:first hang"}, strings.NewReader(""), &out, &errs)
	}()
	out.WaitFor(t, "first")
	interrupt()
	if got := <-code; got != cli.Interrupted || !strings.Contains(errs.String(), "task goes on: client wait a") {
		t.Errorf("got %d, %q", got, &errs)
	}
	b.want(t, cli.Failed, `.*no outcome after 50ms.*`, "run", "--follow", "--id", "a", "--wait", "50ms", "speak", "data:first hang")
	b.want(t, cli.OK, `first`, "output", "a")
}

func TestOutputPrinter_Terminal_GetsNoControlCharactersAndKeepsData(t *testing.T) {
	_, terminal, screen := openTerminal(t, 40, 24)
	p := newOutputPrinter(&caller{out: &watched{w: terminal}, stderr: terminal, stderrFile: terminal}, client.OutputOptions{Follow: true})
	for _, item := range []client.OutputItem{
		{Kind: client.OutputProgress, Progress: client.Progress{Percent: 50, Message: "\x1b]0;a long message"}},
		{Kind: client.OutputData, Data: []byte("a\\\x1b[2J\xe2\x9c")},
		{Kind: client.OutputData, Data: []byte("\x93\u009b")},
		{Kind: client.OutputLog, Line: "\tlog\r\u202e", Skipped: 2},
		{Kind: client.OutputData, Data: []byte("end\xe2")},
	} {
		if err := p.print(&item); err != nil {
			t.Fatal(err)
		}
	}
	p.close()
	const bar = `[##########          ] 50% \x1b]0;a lo…` + "\r\r\x1b[2K"
	want := bar + `a\\x1b[2J✓\u009b` + "\n[2 items are missing here]\n\t" + `log\r\u202e` + "\n" + bar + `end\xe2` + "\n"
	testkit.Eventually(t, "the last line", func() bool { return strings.HasSuffix(screen(), `\xe2`+"\n") })
	if screen() != want {
		t.Errorf("got  %q\nwant %q", screen(), want)
	}
}
