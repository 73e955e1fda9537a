//go:build unix

package traffic

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const line = `{"time":"2027-01-31T18:00:00Z","seconds":0.5,"function":"sum","payload":"1,2","result":"3"}`

// payloads returns those of a recording, between |.
func payloads(text string) (all string, err error) {
	for e, err := range Read(strings.NewReader(text)) {
		if err != nil {
			return all, err
		}
		all += e.Payload + "|"
	}
	return all, nil
}

// record adds tasks to a file with some content, and returns the new content.
func record(t *testing.T, content string, maxBytes int64, all ...string) (string, error) {
	path := filepath.Join(t.TempDir(), "traffic.jsonl")
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	r, err := Open(Options{Path: path, Sample: 1, MaxBytes: maxBytes, Log: slog.New(slog.DiscardHandler)})
	if err == nil {
		for _, payload := range all {
			r.Record(Entry{Time: time.Unix(0, 0).UTC(), Payload: payload})
		}
		err = r.Close()
		if info, _ := os.Stat(path); info.Mode().Perm() != 0o600 {
			t.Errorf("the mode is %v", info.Mode())
		}
	}
	written, errRead := os.ReadFile(path)
	return string(written), errors.Join(err, errRead)
}

func TestRead_SavedInAnyForm_HasTheSameEntries(t *testing.T) {
	for _, text := range []string{line + "\n" + line + "\n", line + "\n" + line, "\uFEFF" + line + "\r\n\r\n\uFEFF " + line + " \r\n\r\n"} {
		if got, err := payloads(text); got != "1,2|1,2|" || err != nil {
			t.Errorf("%q: %s, %v", text, got, err)
		}
	}
}

func TestRead_Damage_NamesTheLineAndIsTornOnlyAtTheEnd(t *testing.T) {
	for n := 1; n < len(line); n++ {
		if got, err := payloads(line + "\n" + line[:n]); got != "1,2|" || !errors.Is(err, ErrTorn) {
			t.Errorf("cut after %d: %s, %v", n, got, err)
		}
	}
	for _, damage := range []string{
		line[:30] + "\n", line[:30] + "\n" + line, "text", "null\n", `{"time":"2027-01-31T18:00:00Z"}`, `{"payload":1,"result":""}`,
		strings.Replace(line, "1,2", "\xff", 1), strings.Repeat("x", maxLine+2),
	} {
		if _, err := payloads(line + "\n" + damage); err == nil || errors.Is(err, ErrTorn) || !strings.HasPrefix(err.Error(), "line 2 ") {
			t.Errorf("%.50q: %v", damage, err)
		}
	}
}

func TestRecorder_ExistingRecording_ContinuesAfterItsLastWholeLine(t *testing.T) {
	const text = "<\"ñ\"\x00\t>"
	for content, want := range map[string]string{"": "", line + "\n": "1,2|", line: "1,2|", line + "\n" + line[:20]: "1,2|", line[:3]: ""} {
		written, errWrite := record(t, content, 1<<20, text)
		if got, err := payloads(written); got != want+text+"|" || err != nil || errWrite != nil {
			t.Errorf("%q: %q, %v, %v", content, got, err, errWrite)
		}
	}
}

func TestOpen_AnotherFile_IsRefusedAndUnchanged(t *testing.T) {
	for _, content := range []string{"notes\n", "notes", line + "\nnotes"} {
		if written, err := record(t, content, 1<<20); err == nil || written != content {
			t.Errorf("%q became %q, %v", content, written, err)
		}
	}
}

func TestRecorder_SizeReached_EndsWithAWholeLine(t *testing.T) {
	written, errWrite := record(t, "", 200, "a", "b", "c", "")
	if got, err := payloads(written); got != "a|b|" || len(written) > 200 || err != nil || errWrite != nil {
		t.Errorf("%q, %v, %v", written, err, errWrite)
	}
}

func TestRecord_DiskHangs_DropsInsteadOfBlocking(t *testing.T) {
	for _, size := range []int{0, 1 << 20} {
		r, e := &Recorder{entries: make(chan Entry, maxWaiting)}, Entry{Payload: strings.Repeat("x", size)} // nothing writes
		for range 2 * maxWaiting {
			r.Record(e)
		}
		if kept := len(r.entries); kept == 0 || kept*size > maxWaitingBytes || r.dropped.Load() != int64(2*maxWaiting-kept) {
			t.Errorf("%d bytes each: %d are kept, %d dropped", size, kept, r.dropped.Load())
		}
	}
}

func TestSamples_ATenth_TakesAboutThat(t *testing.T) {
	r, n := &Recorder{o: Options{Sample: 0.1}}, 0
	for range 100_000 {
		if r.Samples() {
			n++
		}
	}
	if n < 9000 || n > 11_000 || (*Recorder)(nil).Samples() { // ten standard deviations
		t.Errorf("%d of 100,000", n)
	}
}
