package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// verify returns what systemd says about a unit, with /bin/true for our programs, so that
// they need not be installed. It may have a drop-in.
func verify(t *testing.T, analyze, unit, dropIn string) string {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, filepath.Base(unit))
	for from, to := range map[string]string{unit: file, dropIn: file + ".d/" + filepath.Base(dropIn)} {
		if from == "" {
			continue
		}
		raw, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			t.Fatal(err)
		}
		text := regexp.MustCompile(`/usr/local/bin/reparto-\w+`).ReplaceAllString(string(raw), "/bin/true")
		if err := os.WriteFile(to, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.Command(analyze, "verify", "--man=no", file).CombinedOutput()
	if err != nil {
		t.Errorf("verify %s: %v", unit, err)
	}
	return string(out)
}

// TestUnits_SharedStore_DropInIsAccepted: systemd reads the drop-in, and accepts it without
// a warning.
func TestUnits_SharedStore_DropInIsAccepted(t *testing.T) {
	analyze := program(t, "systemd-analyze")
	unit, dropIn := deploy+"systemd/reparto-balancer.service", deploy+"systemd/shared-store.conf"
	if out := verify(t, analyze, unit, dropIn); strings.Contains(out, "shared-store.conf") || strings.Contains(out, "reparto-balancer") {
		t.Errorf("systemd says\n%s", out)
	}
	raw, err := os.ReadFile(dropIn)
	if err != nil {
		t.Fatal(err)
	}
	wrong := filepath.Join(t.TempDir(), "shared-store.conf")
	if err := os.WriteFile(wrong, append(raw, "Restart=sometimes\n"...), 0o644); err != nil {
		t.Fatal(err)
	}
	if out := verify(t, analyze, unit, wrong); !strings.Contains(out, "sometimes") {
		t.Errorf("systemd does not read the drop-in:\n%s", out)
	}
}

// program returns the path of an installed program, and skips the test if there is none.
func program(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		if slices.Contains(strings.Split(os.Getenv("REPARTO_TEST_NEED"), ","), name) {
			t.Fatalf("%s is not there, and REPARTO_TEST_NEED says that it must be", name)
		}
		t.Skipf("SKIPPED: %s is not installed", name)
	}
	return path
}

// TestUnits_AnalyzedBySystemd_AreValidAndSandboxed: systemd accepts the units without a warning and rates their sandboxing as
// good.
func TestUnits_AnalyzedBySystemd_AreValidAndSandboxed(t *testing.T) {
	analyze := program(t, "systemd-analyze")
	units, err := filepath.Glob(deploy + "systemd/reparto-*.service")
	if err != nil || len(units) != 5 {
		t.Fatal(units, err)
	}
	for _, unit := range units {
		raw, err := os.ReadFile(unit)
		if err != nil {
			t.Fatal(err)
		}
		// Replace the programs, so that they need not be installed.
		text := strings.NewReplacer("/usr/local/bin/reparto-balancer", "/bin/true", "/usr/local/bin/reparto-worker", "/bin/true", "/usr/local/bin/reparto-adapter", "/bin/true", "/usr/local/bin/reparto-amqp", "/bin/true", "/usr/local/bin/reparto-outbox", "/bin/true").Replace(string(raw))
		if text == string(raw) || !strings.Contains(text, "ExecReload=/bin/kill -HUP $MAINPID") {
			t.Errorf("%s starts none of the programs, or can't be reloaded", unit)
		}
		file := filepath.Join(t.TempDir(), filepath.Base(unit))
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command(analyze, "verify", "--man=no", file).CombinedOutput(); err != nil || strings.Contains(string(out), filepath.Base(unit)) {
			t.Errorf("verify %s: %v\n%s", unit, err, out)
		}
		// A threshold of 20 is an exposure level of 2.0 out of 10.
		if out, err := exec.Command(analyze, "security", "--offline=yes", "--threshold=20", file).CombinedOutput(); err != nil {
			t.Errorf("security %s: %v\n%s", unit, err, out)
		}
	}
}

// The programs read keys and passwords again when they change, which a copy by systemd never does.
func TestUnits_Each_NamesItsManualPageAndCopiesNoCredential(t *testing.T) {
	for _, unit := range must(filepath.Glob(deploy + "systemd/*"))(t) {
		if filepath.Base(unit) == orderingUnit {
			continue
		}
		text := string(must(os.ReadFile(unit))(t))
		if strings.Contains(text, "LoadCredential") {
			t.Errorf("%s copies a credential", unit)
		}
		if filepath.Ext(unit) != ".service" { // a drop-in need not start a program
			continue
		}
		program := regexp.MustCompile(`ExecStart=/usr/local/bin/(\S+)`).FindStringSubmatch(text)[1]
		if !strings.Contains(text, "Documentation=man:"+program+"(1)\n") {
			t.Errorf("%s does not name the manual page of %s", unit, program)
		}
	}
}

const orderingUnit = "after-reparto-balancer.service"

// setting returns the words of all lines of a unit that set the key.
func setting(t *testing.T, unit, key string) (words []string) {
	t.Helper()
	for line := range strings.Lines(string(must(os.ReadFile(deploy + "systemd/" + unit))(t))) {
		value, isSet := strings.CutPrefix(line, key+"=")
		if isSet {
			words = append(words, strings.Fields(value)...)
		}
	}
	return words
}

// The stage containers runs the units. This test keeps their settings between releases.
func TestUnits_Settings_AreThoseThatDeploysNeed(t *testing.T) {
	const balancer, worker = "reparto-balancer.service", "reparto-worker@.service"
	type rule struct {
		unit, key, word string
		want            bool
		otherwise       string
	}
	rules := []rule{
		{orderingUnit, "After", balancer, true, "a reboot repeats finished jobs"},
		{orderingUnit, "RemainAfterExit", "yes", true, "it has no part in a shutdown"},
		{balancer, "After", "postgresql.service", true, "the last results can't be stored"},
		{balancer, "After", "rabbitmq-server.service", true, "the last results can't pass the link"},
		{balancer, "ExecStart", "--store", false, "the store of balancer.yaml is ignored"},
		{balancer, "ExecStart", "file:/var/lib/reparto", true, "an upgrade leaves jobs behind"},
		{balancer, "RequiresMountsFor", "/var/lib/private/reparto", true, "an empty mount point becomes a new store"},
		{balancer, "Type", "exec", true, "an early reload fails"},
		{balancer, "RestartForceExitStatus", "SIGHUP", true, "an early reload ends the service"},
		{"shared-store.conf", "ExecStart", "--store", true, "old copies in the directory would run again"},
		{worker, "MemoryDenyWriteExecute", "yes", false, "Node and Java crash"},
		{worker, "OOMPolicy", "continue", true, "one command that runs out of memory stops all"},
		{"worker-user.conf", "User", "reparto-w-%i", true, "all workers share one user"},
		{worker, "User", "reparto-w-%i", false, "a worker with a long name no longer starts"},
	}
	for _, unit := range []string{worker, "reparto-adapter.service", "reparto-amqp.service", "reparto-outbox.service"} {
		rules = append(rules,
			rule{unit, "Wants", orderingUnit, true, "a reboot repeats finished jobs"},
			rule{unit, "After", orderingUnit, true, "a reboot repeats finished jobs"},
			rule{unit, "After", balancer, false, "a restart of both keeps the balancer down during the drain"},
			rule{unit, "Type", "exec", true, "an early reload fails"},
			rule{unit, "RestartForceExitStatus", "SIGHUP", true, "an early reload ends the service"})
	}
	for _, r := range rules {
		if slices.Contains(setting(t, r.unit, r.key), r.word) != r.want {
			t.Errorf("%s: %s= has %s: want %v; otherwise %s", r.unit, r.key, r.word, r.want, r.otherwise)
		}
	}
}

func TestUnits_OrderingUnit_IsAccepted(t *testing.T) {
	out := verify(t, program(t, "systemd-analyze"), deploy+"systemd/"+orderingUnit, "")
	if strings.Contains(out, orderingUnit) {
		t.Errorf("systemd says\n%s", out)
	}
}
