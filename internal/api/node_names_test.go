package api

import (
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestCoverage_BalancersOfEqualNames_HaveTheirAddresses(t *testing.T) {
	journals := []task.Journal{{ID: 1}}
	s := &Admin{shared: &shared{}}
	s.opt.Nodes = func() []dispatch.NodeInfo {
		return []dispatch.NodeInfo{
			{Name: "web", Address: "web:1", Self: true, Journals: journals},
			{Name: "web", Address: "web:2", LastBeat: time.Second, Journals: journals},
			{Name: "web", Address: "web:3", LastBeat: time.Minute, Journals: journals},
			{Name: "other", Address: "other:1", Journals: journals},
		}
	}

	c := s.loadCoverage([]string{"web"})

	answered := slices.Equal(c.GetNodes(), []string{"other", "web (web:1)", "web (web:2)"})
	if c.GetNode() != "web (web:1)" || !answered || !slices.Equal(c.GetSilentNodes(), []string{"web (web:3)"}) {
		t.Errorf("the coverage is %v", c)
	}
}
