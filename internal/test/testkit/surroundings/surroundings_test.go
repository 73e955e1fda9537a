//go:build unix

package surroundings

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"
)

// A report is what a test binary finds when its TestMain begins.
type report struct {
	Variables map[string]string
	Zone      string
	GCPercent int
	// Shell is what a child prints: its umask, its soft limit of open files, and the signals that it survives.
	Shell string
}

const reportVariable = "REPARTO_TEST_REPORTS"

func TestMain(m *testing.M) {
	if os.Getenv(reportVariable) == "" {
		m.Run()
		return
	}
	const script = `umask; ulimit -Sn; for s in HUP INT QUIT TERM; do sh -c "ulimit -c 0; kill -s $s \$\$; echo $s"; done; true`
	shell, err := exec.Command("sh", "-c", script).Output() //nolint:noctx // TestMain has none
	if err != nil {
		panic(err)
	}
	r := report{Variables: map[string]string{}, GCPercent: debug.SetGCPercent(100)}
	r.Shell = strings.Join(strings.Fields(string(shell)), " ")
	r.Zone, _ = time.Now().Zone()
	for _, variable := range os.Environ() {
		r.Variables[nameOf(variable)] = os.Getenv(nameOf(variable))
	}
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		panic(err)
	}
}

// reportAfter runs this binary as "go test" would, from a shell that has run the commands first.
func reportAfter(t *testing.T, commands string, variables ...string) report {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), "sh", "-c", "set -- -test.paniconexit0\n"+commands+"\n"+`exec "$0" "$@"`, self)
	child.Env = slices.Concat(os.Environ(), []string{reportVariable + "=1", readyVariable + "=", "REPARTO_TEST_KEEP="}, variables)
	child.Stderr = os.Stderr
	output, err := child.Output()
	if err != nil {
		t.Fatal(err)
	}
	var r report
	if err := json.Unmarshal(output, &r); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return r
}

func TestImport_UsersVariables_AreRemoved(t *testing.T) {
	unwanted := []string{
		"REPARTO_BALANCER=127.0.0.1:1", "OTEL_SDK_DISABLED=true", "PGSSLMODE=require", "AWS_PROFILE=work", "GOGC=17",
		"GRPC_GO_LOG_SEVERITY_LEVEL=info", "NO_COLOR=1", "LC_ALL=C", "OF_SOME_FUTURE_LIBRARY=1",
	}
	r := reportAfter(t, "", append(unwanted, "TZ=Asia/Kathmandu", "TERM=dumb", "REPARTO_TEST_LONG=1")...)
	for _, variable := range unwanted {
		if _, stays := r.Variables[nameOf(variable)]; stays {
			t.Errorf("%s stays", variable)
		}
	}
	if r.Zone != "UTC" || r.GCPercent != 100 {
		t.Errorf("the zone is %s and GOGC is %d, want UTC and 100", r.Zone, r.GCPercent)
	}
	for name, want := range map[string]string{"TERM": "xterm", "REPARTO_TEST_LONG": "1", "PATH": os.Getenv("PATH")} {
		if got := r.Variables[name]; got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestImport_VariablesThatTheUserKeeps_Stay(t *testing.T) {
	r := reportAfter(t, "", "REPARTO_TEST_KEEP=GOGC,TERM,PG*", "GOGC=17", "TERM=dumb", "PGUSER=ana")
	if r.GCPercent != 17 || r.Variables["TERM"] != "dumb" || r.Variables["PGUSER"] != "ana" {
		t.Errorf("got %+v", r)
	}
}

func TestImport_UnderNohupWithTightLimits_ChildrenGetTheDefaults(t *testing.T) {
	r := reportAfter(t, "umask 077; ulimit -n 200; ulimit -Sn 100; trap '' HUP INT QUIT TERM")
	if r.Shell != "0022 199" && r.Shell != "0022 200" { // Go stays one file below the hard limit
		t.Errorf("a child has the umask, limit and ignored signals %q, want 0022, 200 and none", r.Shell)
	}
}

func TestImport_StartedByATest_KeepsWhatItGets(t *testing.T) {
	for name, commands := range map[string]string{
		"by the variable":  "export " + readyVariable + "=1",
		"by its arguments": "set -- worker --slots 1",
	} {
		r := reportAfter(t, "umask 077; trap '' HUP; "+commands, "REPARTO_BALANCER=127.0.0.1:1")
		keptProcess := strings.HasPrefix(r.Shell, "0077 ") && strings.HasSuffix(r.Shell, " HUP")
		if r.Variables["REPARTO_BALANCER"] != "127.0.0.1:1" || !keptProcess {
			t.Errorf("%s: got %+v", name, r)
		}
	}
}

func TestImport_UsersHome_IsReplacedButForTools(t *testing.T) {
	home := t.TempDir()
	for _, name := range []string{".curlrc", ".tool-versions"} {
		if err := os.WriteFile(filepath.Join(home, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// With telemetry, go could leave a process that still writes into the directory.
	r := reportAfter(t, "unset XDG_CACHE_HOME GOPATH GOMODCACHE GOENV; go telemetry off", "HOME="+home)
	for name, want := range map[string]bool{".curlrc": false, ".tool-versions": true} {
		if _, err := os.Stat(filepath.Join(r.Variables["HOME"], name)); (err == nil) != want {
			t.Errorf("%s: %v; should it exist? %v", name, err, want)
		}
	}
	if got, want := r.Variables["GOMODCACHE"], filepath.Join(home, "go/pkg/mod"); got != want {
		t.Errorf("GOMODCACHE is %q, want %q", got, want)
	}
}

func TestImport_AwkwardTemporaryDirectory_IsReplaced(t *testing.T) {
	base, err := os.MkdirTemp("/tmp", "reparto-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(base) })
	if err := os.Chmod(base, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, stays := range map[string]bool{"plain": true, "a b": false, "años": false, strings.Repeat("x", 80): false} {
		dir := filepath.Join(base, name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if got := reportAfter(t, "", "TMPDIR="+dir).Variables["TMPDIR"]; (got == dir) != stays {
			t.Errorf("TMPDIR=%s became %q", dir, got)
		}
	}
}

func TestImport_UsersProxy_ServesOnlyDownloads(t *testing.T) {
	const proxy = "https_proxy=http://127.0.0.1:1"
	bin := t.TempDir()
	calls := filepath.Join(bin, "calls")
	script := fmt.Sprintf("#!/bin/sh\necho \"$* with $https_proxy\" >>'%s'\necho {}\n", calls)
	r := reportAfter(t, `printf %s "$SCRIPT" >"$BIN/go"; chmod +x "$BIN/go"; PATH=$BIN:$PATH`,
		"SCRIPT="+script, "BIN="+bin, "GOPROXY=", proxy)
	if _, stays := r.Variables["https_proxy"]; stays {
		t.Error("the proxy stays")
	}
	if text, _ := os.ReadFile(calls); !strings.Contains(string(text), "mod download with http://127.0.0.1:1") {
		t.Errorf("go has not fetched the modules through the proxy: %q", text)
	}
}
