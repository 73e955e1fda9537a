package problem

import (
	"time"

	"reparto/internal/text/shell"
)

// The kinds of blobRows.
const (
	UploadsRefused Kind = "uploads_refused"
	ForeignObjects Kind = "foreign_objects"
)

// blobRows declares the problems of the blob store.
var blobRows = []Row{
	{
		Kind: UploadsRefused, Area: BlobsArea, Severity: Severe, Scope: Shared,
		Listed: "An upload has failed or is overdue, and the blob store " +
			"[refuses the balancer's own probe](docs/operate/blob-store.md#a-full-blob-store) too. The balancer " +
			"repeats the probe every few seconds, and the problem ends when a probe succeeds.",
		Message: "the blob store refuses uploads",
		Text:    "uploads of {{.bytes}} bytes are refused: {{.error}}",
		Remedy:  "remove that cause. If the blob store is full, delete finished tasks, and then free their objects",
		Command: func(*Fact) []string { return shell.Arguments("blobs gc", nil) },
	},
	{
		Kind: ForeignObjects, Area: BlobsArea, Severity: Minor, Scope: SeenByAll, Pause: 24 * time.Hour,
		Listed: "The last collection has spared " +
			"[objects of another store](docs/operate/blob-store.md#several-balancers). A balancer with a link " +
			"through RabbitMQ does not list this problem.",
		Message: "the blob store has objects of another store, which this balancer never deletes",
		Text:    "the blob store has objects of another store, which this balancer never deletes: {{.count}}, with {{.bytes}} bytes",
		Remedy:  "if another store still uses the blob store, leave them. Otherwise, as after a restore, delete them",
		Command: func(*Fact) []string { return shell.Arguments("blobs gc", nil, "--foreign") },
	},
}
