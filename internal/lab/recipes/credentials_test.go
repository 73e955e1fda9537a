//go:build linux

package recipes

import (
	"testing"

	"reparto/internal/test/testkit"
)

func TestToken_SavedByAScript_MatchesItsLine(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	line := s.run(s.recipe("operate/auth.md", "new.json"))
	s.want("stat -c '%n %a' *", "shop.token 600")
	s.write("auth.yaml", "principals:\n- name: shop\n  submit: [sum]\n  tokens:\n  - "+line)
	s.serve("reparto-balancer --auth auth.yaml")

	s.run("! reparto enqueue sum 1")
	s.want("reparto enqueue --token-file shop.token --id order-7 sum 1", "order-7")
}
