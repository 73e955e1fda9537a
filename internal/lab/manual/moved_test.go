package manual

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

const movedList = "internal/lab/site/moved.txt"

// moved returns the new address for each old one, from which the site makes its redirects.
func moved(t *testing.T) map[string]string {
	moves := map[string]string{}
	for line := range strings.Lines(readFile(t, movedList)) {
		addresses := strings.Fields(line)
		if len(addresses) == 0 || addresses[0] == "#" {
			continue
		}
		if len(addresses) != 2 || moves[addresses[0]] != "" {
			t.Fatalf("%s has the line %q: write one line for each old address, with its new one", movedList, line)
		}
		moves[addresses[0]] = addresses[1]
	}
	return moves
}

// exists reports whether today's manual has a page, and the section that the address names.
func exists(address string) bool {
	file, section, _ := strings.Cut(address, "#")
	content, err := os.ReadFile(root + "docs/" + file)
	return err == nil && (section == "" || parse(content).anchors[section])
}

func TestMoved_EachLine_LeadsFromAGoneAddressToAnExistingOne(t *testing.T) {
	for from, to := range moved(t) {
		if exists(from) {
			t.Errorf("%s redirects %s, which exists", movedList, from)
		}
		if !exists(to) {
			t.Errorf("%s leads from %s to %s, which does not exist", movedList, from, to)
		}
	}
}

func TestMoved_PagesOfTheLastRelease_ExistOrRedirect(t *testing.T) {
	releases := regexp.MustCompile(`(?m)^\w+`).FindAllString(readFile(t, ".ci/releases"), -1)
	last := releases[len(releases)-1]
	listing, err := exec.Command("git", "-C", root, "ls-tree", "-r", "--name-only", last+":docs").Output()
	if err != nil {
		testkit.Missing(t, "git", err)
	}
	moves := moved(t)
	for page := range strings.FieldsSeq(string(listing)) {
		isForUsers := path.Ext(page) == ".md" && !strings.HasPrefix(page, "internals/")
		if isForUsers && !exists(page) && moves[page] == "" {
			t.Errorf("the release %s has the page %s: add its new address to %s", last, page, movedList)
		}
	}
}
