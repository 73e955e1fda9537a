//go:build unix

package embedded_test

import (
	"context"
	"fmt"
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

	"reparto"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
	"reparto/worker/typed"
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

// secondProcess is a program around the guide's two examples for a directory.
const secondProcess = `package main
import ("context"; "os"; "reparto/client/admin"; "reparto/worker/typed")
var Welcome = typed.DefineJob[string]("welcome")
func run(ctx context.Context, backup string) error {
	%s
	if err != nil { return err }
	%s
	return err
}
func main() { if err := run(context.Background(), os.Args[1]); err != nil { panic(err) } }`

func TestGuide_SecondProcess_EnqueuesAndBacksUp(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	page, err := os.ReadFile("../../../docs/guides/embedded.md")
	check(t, err)
	dir, err := os.MkdirTemp("", "shop") // t.TempDir may be too long for a socket
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	program, backup, socket := dir+"/second", dir+"/backup", "unix:"+dir+"/sock"
	code := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch(page, -1)
	source := strings.ReplaceAll(fmt.Sprintf(secondProcess, code[1][1], code[2][1]), "unix:/run/shop.sock", socket)
	check(t, os.WriteFile(program+".go", []byte(source), 0o600))

	o := reparto.Options{Store: "file:" + dir + "/data", Listen: socket}
	first := start(t, o)
	for _, cmd := range []*exec.Cmd{buildLikeTheTest(program), exec.Command(program, backup)} {
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	wantWelcome(t, first)
	check(t, first.Close())

	check(t, os.RemoveAll(dir+"/data"))
	check(t, os.Rename(backup, dir+"/data"))
	restored, log := startWithLog(t, o)
	wantWelcome(t, restored)
	if strings.Contains(log.String(), "ERROR") {
		t.Error("the restored application has logged an error")
	}
}

func wantWelcome(t *testing.T, b *reparto.Balancer) {
	t.Helper()
	var got testkit.Output
	work(t, b, typed.DefineJob[string]("welcome").Handlers(func(_ context.Context, _ worker.Task, to string) error {
		_, err := fmt.Fprintln(&got, to)
		return err
	}))
	testkit.Eventually(t, "the job runs", func() bool { return strings.Contains(got.String(), "ada@example.com") })
}

func TestGuide_PoolSetsAnotherRole_AdviceWorksAlsoThroughAPooler(t *testing.T) {
	testkit.Long(t)
	page, err := os.ReadFile("../../../docs/guides/embedded.md")
	check(t, err)
	advice := regexp.MustCompile("`(CREATE ROLE .*?)`").FindStringSubmatch(string(page))[1]
	p := servers.NewPostgres(t)
	p.Execute(t, "CREATE ROLE shop_owner", "CREATE ROLE web LOGIN NOINHERIT IN ROLE shop_owner", advice)
	pooler := p.Pooler(t, "session", "balancer")
	followAdvice := func(t *testing.T, name string, hasTables bool) {
		p.Execute(t, "CREATE DATABASE "+name+" OWNER shop_owner")
		application := strings.Replace(p.URL(name), "reparto@", "web@", 1) + "&role=shop_owner"
		db := connect(t, application)
		if hasTables {
			check(t, start(t, reparto.Options{Store: application}).Close())
		}
		direct := strings.Replace(p.URL(name), "reparto@", "balancer@", 1)
		pooled := strings.Replace(direct, "127.0.0.1:"+p.Port, pooler, 1)
		wantRefusal(t, reparto.Options{Store: pooled + "&role=shop_owner"}, "unsupported startup parameter")
		web := start(t, reparto.Options{Store: pooled})
		work(t, start(t, reparto.Options{Store: direct}), doubling)
		login := connect(t, pooled)
		login.execute(`GRANT USAGE ON SCHEMA reparto_outbox TO shop_owner;
GRANT EXECUTE ON FUNCTION reparto_outbox.enqueue, reparto_outbox.enqueue_bytes TO shop_owner`)
		wantRelayed(t, db, web)
		if login.count("pg_stat_activity WHERE usename = session_user AND query = '<insufficient privilege>'") > 0 {
			t.Error("the login can't see the sessions of the replicas")
		}
	}
	t.Run("fresh database", func(t *testing.T) { followAdvice(t, "fresh", false) })
	t.Run("database with tables", func(t *testing.T) { followAdvice(t, "used", true) })
}
