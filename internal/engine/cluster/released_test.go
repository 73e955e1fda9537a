package cluster

import (
	"testing"

	"reparto/internal/engine/cluster/feed"
	"reparto/internal/engine/mail"
	"reparto/internal/engine/watch"
	"reparto/internal/test/testkit/mailtest"
)

// Many of the types in these messages belong to other packages.
func TestMail_FieldsOfTheLastRelease_KeepTheirNamesAndKinds(t *testing.T) {
	bodies := []any{message{}, mail.Envelope{}, watch.Message{}}
	mailtest.WantReleasedFields(t, map[string]any{"message": bodies, "question": feed.Question{}, "batch": feed.Batch{}, "workers": scheduledWorkers{}})
}
