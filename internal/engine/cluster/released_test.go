package cluster

import (
	"testing"

	"reparto/internal/engine/cluster/feed"
	"reparto/internal/test/testkit/mailtest"
)

// Many of the types in these messages belong to other packages.
func TestMail_FieldsOfTheLastRelease_KeepTheirNamesAndKinds(t *testing.T) {
	mailtest.WantReleasedFields(t, map[string]any{"message": message{}, "question": feed.Question{}, "batch": feed.Batch{}, "workers": scheduledWorkers{}})
}
