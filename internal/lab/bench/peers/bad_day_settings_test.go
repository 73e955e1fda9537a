package main

import (
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
)

func TestRecommendedSettings_RealPrograms_ApplyThem(t *testing.T) {
	settings, err := recommendedSettings()
	if err != nil {
		t.Fatal(err)
	}
	cache := t.TempDir()
	programs := filepath.Join(cache, "reparto-peers") + "/"
	err = runAll(t.Context(), [][]string{{"go", "build", "-C", top(), "-o", programs, "./cmd/balancer", "./cmd/client"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("XDG_CACHE_HOME", cache) // only now, since it also moves Go's build cache

	s := &stage{dir: t.TempDir()}
	t.Cleanup(func() { s.server.end() })
	address, _, err := s.configuredBalancer(t.Context(), settings)
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.Dial(address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	server, err := admin.New(c).Server(t.Context())
	if err != nil || server.Limits.HeartbeatInterval != 2*time.Second {
		t.Errorf("the heartbeat is %v (%v), want 2s", server.Limits.HeartbeatInterval, err)
	}
	limits, _, err := admin.New(c).FunctionLimits(t.Context(), poolFunction)
	leavesTimeToRun := limits.MaxWait > 0 && limits.MaxWait+callTime < callerWait
	if err != nil || !leavesTimeToRun {
		t.Errorf("the limits are %+v (%v), want a max-wait that suits the benchmark's calls", limits, err)
	}
}

func TestParseSettings_Blocks_AreReadWhollyOrRefused(t *testing.T) {
	const start, limits = "reparto-balancer --heartbeat 2s &\n", "reparto functions limits embed --max-wait 6s\n"
	page := func(block string) string { return "# Pool\n\n" + settingsHeading + "\n\n```sh\n" + block + "```\n" }
	got, err := parseSettings(page(start + limits))
	want := poolSettings{[]string{"--heartbeat", "2s"}, [][]string{{"functions", "limits", "embed", "--max-wait", "6s"}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	for name, invalid := range map[string]string{
		"no heading":       "```sh\n" + start + "```\n",
		"a later section":  "\n" + settingsHeading + "\n\n## Next\n\n```sh\n" + start + "```\n",
		"two blocks":       page(start) + "\n```sh\n" + limits + "```\n",
		"no balancer":      page(limits),
		"another function": page(start + "reparto functions limits score --max-wait 6s\n"),
		"another program":  page(start + "reparto-worker --slots 1\n"),
		"shell syntax":     page(start + "reparto functions limits embed --max-wait $WAIT\n"),
	} {
		if got, err := parseSettings(page(invalid)); err == nil {
			t.Errorf("%s: got %v, want an error", name, got)
		}
	}
}

func TestWithLimits_RecommendedSettings_StayBeforeTheChange(t *testing.T) {
	base, err := recommendedSettings()
	if err != nil {
		t.Fatal(err)
	}
	got, err := withLimits(recommendedSettings, "--balance", "by-key")()
	base.commands = append(base.commands, []string{"functions", "limits", poolFunction, "--balance", "by-key"})
	if err != nil || !reflect.DeepEqual(got, base) {
		t.Errorf("got %v, %v; want %v", got, err, base)
	}
}
