// Package deploy checks the container files in deploy/, parsed with Docker's own
// code.
package deploy

import (
	"bytes"
	"context"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/linter"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

const deploy = "../../../deploy/"

func dockerfile(t *testing.T) []instructions.Stage {
	t.Helper()
	raw, err := os.ReadFile(deploy + "Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	tree, err := parser.Parse(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	lint := linter.New(&linter.Config{Warn: func(rule, description, _, message string, _ []parser.Range) {
		t.Errorf("%s: %s (%s)", rule, message, description)
	}})
	stages, _, err := instructions.Parse(tree.AST, lint)
	if err != nil {
		t.Fatal(err)
	}
	return stages
}

// TestImage_Contents_HaveNoExtras: the image is built from scratch, runs as an
// unprivileged user, and has a health check that needs no shell.
func TestImage_Contents_HaveNoExtras(t *testing.T) {
	stages := dockerfile(t)
	last := stages[len(stages)-1]
	if last.BaseName != "scratch" {
		t.Errorf("it is built on %s", last.BaseName)
	}
	var user string
	var health, command []string
	for _, c := range last.Commands {
		switch c := c.(type) {
		case *instructions.UserCommand:
			user = c.User
		case *instructions.HealthCheckCommand:
			health = c.Health.Test
		case *instructions.CmdCommand:
			command = c.CmdLine
		case *instructions.RunCommand:
			t.Error("there is no shell to RUN anything")
		}
	}
	if user != "65532:65532" {
		t.Errorf("it runs as %q", user)
	}
	if len(health) < 3 || health[0] != "CMD" || health[1] != "client" || health[2] != "health" || !slices.Contains(health, "--if-process") {
		t.Errorf("its health is asked by %q", health)
	}
	if len(command) == 0 || command[0] != "balancer" {
		t.Errorf("it runs %q", command)
	}
}

// loadCompose reads files as Docker does. Everything that they refer to must exist, and their
// ports must be closed to other machines.
func loadCompose(t *testing.T, files ...string) *types.Project {
	t.Helper()
	var paths []string
	for _, file := range files {
		paths = append(paths, deploy+file)
	}
	certificates := t.TempDir()
	for _, name := range []string{"ca.pem", "balancer.pem", "balancer.key"} {
		if err := os.WriteFile(filepath.Join(certificates, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o, err := cli.NewProjectOptions(paths, cli.WithWorkingDirectory(deploy), cli.WithEnv([]string{"CERTIFICATES=" + certificates}))
	if err != nil {
		t.Fatal(err)
	}
	p, err := o.LoadProject(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range p.Services {
		for _, v := range s.Volumes {
			if v.Type == "bind" {
				if _, err := os.Stat(v.Source); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		for _, port := range s.Ports {
			if port.HostIP != "127.0.0.1" {
				t.Errorf("%s is open to other machines on %s", name, port.Published)
			}
		}
	}
	return p
}

func TestCompose_DefaultFile_HasExpectedServices(t *testing.T) {
	p := loadCompose(t, "compose.yaml")
	if names := p.ServiceNames(); !slices.Equal(names, []string{"balancer", "grafana", "prometheus", "worker"}) {
		t.Errorf("services %v", names)
	}
	if waiver := p.Services["balancer"].Environment["REPARTO_INSECURE"]; waiver == nil || *waiver != "true" {
		t.Error("the image's balancer would not start")
	}
	w := p.Services["worker"]
	if *w.Deploy.Replicas != 2 || !strings.HasPrefix(strings.Join(w.Command, " "), "worker --balancer balancer:9090") {
		t.Errorf("%v times %q", *w.Deploy.Replicas, w.Command)
	}
}

// TestCompose_SharedStore_CommandsAreValid: the programs accept their command lines and
// environment, and the balancers are restarted whatever their exit code.
func TestCompose_SharedStore_CommandsAreValid(t *testing.T) {
	p := loadCompose(t, "compose-shared.yaml")
	if names := p.ServiceNames(); !slices.Equal(names, []string{"balancer-a", "balancer-b", "postgres", "proxy", "rabbitmq", "s3", "worker"}) {
		t.Errorf("services %v", names)
	}
	for _, name := range []string{"balancer-a", "balancer-b", "worker"} {
		s := p.Services[name]
		args := append([]string{"run", "./cmd/" + s.Command[0], "--print-config"}, s.Command[1:]...)
		cmd := exec.Command("go", args...)
		cmd.Dir, cmd.Env = "../../..", os.Environ()
		for key, value := range s.Environment {
			cmd.Env = append(cmd.Env, key+"="+*value)
		}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		if !strings.HasPrefix(name, "balancer") {
			continue
		}
		if s.Restart != "always" || !strings.Contains(string(out), "node: "+name) || !strings.Contains(string(out), "@rabbitmq/") {
			t.Errorf("%s restarts %s, and is configured as\n%s", name, s.Restart, out)
		}
		if !strings.Contains(string(out), `outbox: "true"`) {
			t.Errorf("%s does not relay the outbox:\n%s", name, out)
		}
		checkS3(t, p, s)
	}
}

// checkS3 checks that a balancer knows the S3 server, its bucket and its credentials, and that
// clients outside reach it by the same name as workers.
func checkS3(t *testing.T, p *types.Project, balancer types.ServiceConfig) {
	t.Helper()
	s3 := p.Services["s3"]
	for key, of := range map[string]string{"AWS_ACCESS_KEY_ID": "ROOT_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY": "ROOT_SECRET_KEY"} {
		if *balancer.Environment[key] != *s3.Environment[of] {
			t.Errorf("%s has another %s than S3", balancer.Name, key)
		}
	}
	u, err := url.Parse(*balancer.Environment["REPARTO_BLOBS"])
	if err != nil {
		t.Fatal(err)
	}
	public, err := url.Parse(u.Query().Get("public-endpoint"))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(s3.Networks["default"].Aliases, public.Hostname()) || s3.Ports[0].Published != public.Port() || u.Query().Get("endpoint") != "http://s3:"+public.Port() {
		t.Errorf("%s can't reach S3 at %s", balancer.Name, u)
	}
	if !slices.ContainsFunc(s3.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Target == "/data/"+u.Host }) {
		t.Errorf("S3 has no bucket %s", u.Host)
	}
}

// TestCompose_Proxy_ConfigurationIsValid: HAProxy accepts its configuration, which names
// each balancer.
func TestCompose_Proxy_ConfigurationIsValid(t *testing.T) {
	haproxy := program(t, "haproxy")
	p := loadCompose(t, "compose-shared.yaml")
	text := p.Configs["haproxy"].Content
	for _, name := range []string{"balancer-a", "balancer-b"} {
		if !strings.Contains(text, "server "+name+" "+name+":9090 ") {
			t.Errorf("the proxy does not know %s", name)
		}
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(haproxy, "-c", "-f", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func must[V any](v V, err error) func(*testing.T) V {
	return func(t *testing.T) V {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}
