package manual

import (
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
