package manual

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// sourceName finds a command line with the name of a program's directory in cmd/, which no installed program has.
var sourceName = regexp.MustCompile("(?m)(^\\$ |^|`)(client (submit|enqueue|run|get|wait|list|retry|explain|store|doctor)\\b|" +
	"(balancer|worker|adapter|amqp|outbox) --[a-z])")

func TestCommands_OfTheManual_HaveTheInstalledNames(t *testing.T) {
	for name, content := range read(t, os.DirFS(root)) {
		if found := sourceName.Find(content); path.Ext(name) == ".md" && found != nil {
			t.Errorf("%s has %q: write reparto for client, reparto-balancer for balancer, and so on", name, found)
		}
	}
}

// Help texts get the installed names when a program starts. Messages and alerts don't.
func TestAdvice_OfMessagesAndAlerts_NamesTheInstalledClient(t *testing.T) {
	advice := regexp.MustCompile(`("|[:.;] |with |by |run )client (answer|doctor|explain|functions|get|list|nodes|` +
		`retry|schedule|send|store|token|wait)\b`)
	tree := os.DirFS(root)
	patterns := []string{"deploy/*/*.*", "internal/api/*.go", "internal/[bes]*/*/*.go", "internal/core/*/*.go"}
	for _, pattern := range patterns {
		names, _ := fs.Glob(tree, pattern)
		if len(names) == 0 {
			t.Errorf("no file matches %s", pattern)
		}
		for _, name := range names {
			content, err := fs.ReadFile(tree, name)
			if found := advice.Find(content); found != nil || err != nil {
				t.Errorf("%s has %q (%v): write reparto for client", name, found, err)
			}
		}
	}
}

// TestLinks_ByShortNames_NameTodaysPages covers the messages, help texts, comments, configurations and examples that
// give only the end of a page's path, such as "operate/auth.md". TestLinks_OfThisTree_Resolve checks the whole paths.
func TestLinks_ByShortNames_NameTodaysPages(t *testing.T) {
	shortName := regexp.MustCompile("(?m)(?:^|[\\s\"'`(])(\\w[\\w/-]*\\.md)\\b")
	// Tests and tools also name files that they create themselves.
	skipped := regexp.MustCompile(`\.md$|_test\.go$|/tests?/|^internal/(lab|tools)/|^\.ci/`)
	files := read(t, os.DirFS(root))
	pathEnds := map[string]bool{}
	for name := range files {
		for end := name; end != ""; _, end, _ = strings.Cut(end, "/") {
			pathEnds[end] = true
		}
	}
	for name, content := range files {
		if skipped.MatchString(name) || !bytes.Contains(content, []byte(".md")) {
			continue
		}
		for _, found := range shortName.FindAllSubmatch(content, -1) {
			if !pathEnds[string(found[1])] {
				t.Errorf("%s names %s, which is no page", name, found[1])
			}
		}
	}
}
