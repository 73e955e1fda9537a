//go:build unix

package embedded_test

import (
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// buildLikeTheTest returns the command that builds program.go, with the race detector if the test has it.
func buildLikeTheTest(program string) *exec.Cmd {
	build := exec.Command("go", "build", "-ldflags=-s", "-o", program)
	info, _ := debug.ReadBuildInfo()
	for _, s := range info.Settings {
		switch s.Key {
		case "-race", "-tags":
			build.Args = append(build.Args, s.Key+"="+s.Value)
		case "CGO_ENABLED":
			build.Env = append(os.Environ(), s.Key+"="+s.Value)
		}
	}
	build.Args = append(build.Args, program+".go")
	return build
}

func TestGuide_Application_DoesWhatThePageSays(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	page, err := os.ReadFile("../../../docs/guides/embedded.md")
	check(t, err)
	source := regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(string(page))[1]
	program, address := filepath.Join(t.TempDir(), "shop"), testkit.FreePort(t)
	check(t, os.WriteFile(program+".go", []byte(strings.ReplaceAll(source, "localhost:8000", address)), 0o600))
	out, err := buildLikeTheTest(program).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cmd := exec.Command(program)
	cmd.Env = []string{"DATABASE_URL=" + servers.SharedPostgres(t).Database(t), "ADMIN_PASSWORD=sesame"}
	cmd.Env = append(cmd.Env, "GORACE="+os.Getenv("GORACE"))
	p := testkit.Start(t, cmd)
	status := func(answer *http.Response, err error) int {
		if err != nil {
			return 0
		}
		defer answer.Body.Close()
		return answer.StatusCode
	}
	testkit.Eventually(t, "a user signs up", func() bool {
		return status(http.PostForm("http://"+address+"/signup", url.Values{"address": {"ada"}})) == http.StatusOK
	})
	p.WaitLine("welcome, ada")
	for login, want := range map[string]int{"": http.StatusUnauthorized, "me:sesame@": http.StatusOK} {
		if got := status(http.Get("http://" + login + address + "/admin/jobs/")); got != want {
			t.Errorf("the console answers %q with %d; want %d", login, got, want)
		}
	}
	p.Signal(syscall.SIGTERM)
	if code := p.Exit(); code != 0 {
		t.Errorf("it has ended with %d", code)
	}
}
