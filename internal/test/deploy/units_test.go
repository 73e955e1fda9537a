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
	units, err := filepath.Glob(deploy + "systemd/*.service")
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
		text := string(must(os.ReadFile(unit))(t))
		if strings.Contains(text, "LoadCredential") {
			t.Errorf("%s copies a credential", unit)
		}
		program := regexp.MustCompile(`ExecStart=/usr/local/bin/(\S+)`).FindStringSubmatch(text)[1]
		if filepath.Ext(unit) == ".service" && !strings.Contains(text, "Documentation=man:"+program+"(1)\n") {
			t.Errorf("%s does not name the manual page of %s", unit, program)
		}
	}
}
