package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// TestConsole_WithAndWithoutScript_Works finds failed tasks, counts and retries them, pauses
// a function, submits a task and sees its result, and deletes the failed tasks.
func TestConsole_WithAndWithoutScript_Works(t *testing.T) {
	b := startBalancer(t, "")
	_ = b.command("enqueue", "--wait", "sum", "x", "y", "z").Run() // they fail
	w := openBrowser(t, b)
	for _, script := range []bool{true, false} {
		if _, err := chromedp.Call(w.ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: !script}); err != nil {
			t.Fatal(err)
		}
		w.open("tasks")
		w.press("Failed")
		w.wants("✗ failed", "Show all tasks", "Retry all that match")
		w.press("Retry all that match")
		w.wants("Tasks that would be queued again: 3.")
		w.press("Retry these tasks")
		w.wants("Tasks queued again: 3.")

		w.open("function?name=sum")
		w.press("Pause")
		w.wants("You have paused the function sum.")
		w.open("try")
		must(w, chromedp.SendKeys(chromedp.CSS("#function"), "sum"))
		must(w, chromedp.SendKeys(chromedp.CSS("#payload"), "20,22"))
		w.press("Submit")
		w.wants("queued", "paused")
		b.client("resume", "sum")
		if !script {
			b.eventually("the task has finished", func() bool {
				must(w, chromedp.Reload())
				return regexp.MustCompile(`succeeded`).MatchString(w.text())
			})
		}
		w.wants("✓ succeeded", "Result", "42") // by itself if there is a script
	}
	b.eventually("the retried tasks have failed again", func() bool {
		w.open("bulk?do=delete&state=FAILED")
		return strings.Contains(w.text(), "deleted: 3.")
	})
	w.open("failures")
	w.press("Delete")
	w.wants("Tasks that would be deleted: 3.")
	w.press("Delete these tasks")
	w.wants("Tasks deleted: 3.")
}

// TestConsole_TokenRevoked_AsksForAnother: an open page notices by itself that its token is
// no longer valid.
func TestConsole_TokenRevoked_AsksForAnother(t *testing.T) {
	line := regexp.MustCompile(`(?s)(rpt_\S+).*(sha256:[0-9a-f]{64})`)
	b := &balancer{t: t}
	file := filepath.Join(t.TempDir(), "auth.yaml")
	write := func(hash string) {
		yaml := fmt.Sprintf("principals:\n  - {name: ops, tokens: [%q], submit: ['*'], work: ['*'], administer: true}\n", hash)
		if err := os.WriteFile(file, []byte(yaml), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	token := func() (token, hash string) {
		t.Helper()
		out, err := b.tokens().CombinedOutput()
		found := line.FindSubmatch(out)
		if err != nil || found == nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(found[1]), string(found[2])
	}
	first, hash := token()
	write(hash)
	b = startBalancer(t, first, "--auth", file)
	w := openBrowser(t, b)
	w.open("workers")
	w.wants("Paste the token")
	must(w, chromedp.SendKeys(chromedp.CSS("#token"), first+"\r"))
	w.wants("worker-1", "Signed in as ops")
	_, hash = token()
	write(hash)
	w.wants("Paste the token")
}
