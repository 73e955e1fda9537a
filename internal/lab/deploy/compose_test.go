package deploy

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	"sigs.k8s.io/yaml"
)

// The stage containers runs the compose files. These tests keep their settings between releases.

func TestCompose_SharedStore_StopsServersAfterTheirUsers(t *testing.T) {
	p := loadCompose(t, "compose-shared.yaml")
	servers := []string{"postgres", "rabbitmq", "s3"}
	for user, needs := range map[string][]string{
		"worker": {"balancer-a", "balancer-b"}, "balancer-a": servers, "balancer-b": servers,
	} {
		for _, name := range needs {
			if _, isOrdered := p.Services[user].DependsOn[name]; !isOrdered {
				t.Errorf("%s may stop before %s has delivered its last results", name, user)
			}
		}
	}
}

func TestCompose_SharedStore_WorkersTakeLargePayloads(t *testing.T) {
	w := loadCompose(t, "compose-shared.yaml").Services["worker"]
	if !strings.Contains(strings.Join(w.Command, " "), "--max-payload 100MiB") {
		t.Errorf("the manual promises 100 MiB, but the workers run %q", w.Command)
	}
}

// RabbitMQ names its directory after its host, and can't start on the directory of a much older version.
func TestCompose_RabbitMQ_IsANewNodeAfterAnUpgrade(t *testing.T) {
	s := loadCompose(t, "compose-shared.yaml").Services["rabbitmq"]
	if !strings.HasPrefix(s.Image, "rabbitmq:4.") || s.Hostname != "" || s.Environment["RABBITMQ_NODENAME"] != nil {
		t.Errorf("want version 4 without a fixed name; got %s with the hostname %q", s.Image, s.Hostname)
	}
}

func TestCompose_WithTLS_EveryServerOfClientsHasTheCertificate(t *testing.T) {
	p := loadCompose(t, "compose-shared.yaml", "compose-shared-tls.yaml")
	for name, variable := range map[string]string{
		"balancer-a": "REPARTO_TLS_CERT", "balancer-b": "REPARTO_TLS_CERT", "worker": "REPARTO_TLS_CA",
		"proxy": "WITH_TLS", "s3": "VGW_CERT",
	} {
		s := p.Services[name]
		isMounted := slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool {
			return strings.HasPrefix(v.Target, "/tls")
		})
		if !isMounted || s.Environment[variable] == nil {
			t.Errorf("%s lacks /tls or %s", name, variable)
		}
	}
}

func TestCompose_Grafana_IsProvidedWithTheDashboard(t *testing.T) {
	p := loadCompose(t, "compose.yaml")
	grafana := p.Services["grafana"]
	var file struct {
		Providers []struct{ Options struct{ Path string } }
	}
	for _, c := range grafana.Configs {
		if path.Dir(c.Target) != "/etc/grafana/provisioning/dashboards" {
			continue
		}
		if err := yaml.Unmarshal([]byte(p.Configs[c.Source].Content), &file); err != nil {
			t.Fatal(err)
		}
	}
	if len(file.Providers) != 1 {
		t.Fatalf("want one provider of dashboards; got %v", file.Providers)
	}
	isDashboard := func(v types.ServiceVolumeConfig) bool {
		return path.Dir(v.Target) == file.Providers[0].Options.Path && strings.HasSuffix(v.Source, "dashboard.json")
	}
	if !slices.ContainsFunc(grafana.Volumes, isDashboard) {
		t.Errorf("the dashboard is not in %s", file.Providers[0].Options.Path)
	}
}
