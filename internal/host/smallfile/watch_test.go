package smallfile

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatch_FileChanges_ReportsEachSettledContentOnce(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	synctest.Test(t, func(t *testing.T) {
		reports := make(chan string, 10)
		go Watch(t.Context(), name, []byte("old"), time.Second, func(text []byte, err error) {
			if err != nil {
				text = []byte("error")
			}
			reports <- string(text)
		})
		for i, step := range []struct{ content, want string }{
			{"old", ""}, {"old", ""}, {"half", ""}, {"new", ""}, {"new", "new"}, {"new", ""},
			{"", ""}, {"", "error"}, {"", ""}, {"new", ""}, {"new", "new"},
		} {
			err := os.RemoveAll(name)
			if step.content != "" {
				err = os.WriteFile(name, []byte(step.content), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			synctest.Wait()
			got := ""
			if len(reports) > 0 {
				got = <-reports
			}
			if got != step.want {
				t.Errorf("check %d reported %q, want %q", i, got, step.want)
			}
		}
	})
}
