// Package fields follows every field of a task from the Go SDK through gRPC and the api into the
// dispatcher, and back. It has only tests. They fill the tasks by reflection, so they fail for a
// new field until it arrives.
package fields
