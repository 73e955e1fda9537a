package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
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
